//! The export and the import of a file as operations of a client, as the tables of calls expect them.

use highwater_proto::v1;
use highwater_service::{Client, Result};

use crate::export::export;
use crate::import::import;

pub trait Definitions {
    fn export_file(
        &self,
        request: v1::ExportDefinitionsRequest,
    ) -> impl Future<Output = Result<v1::ExportDefinitionsResponse>> + Send;

    fn import_file(
        &self,
        request: v1::ImportDefinitionsRequest,
    ) -> impl Future<Output = Result<v1::ImportDefinitionsResponse>> + Send;
}

impl Definitions for Client {
    fn export_file(
        &self,
        request: v1::ExportDefinitionsRequest,
    ) -> impl Future<Output = Result<v1::ExportDefinitionsResponse>> + Send {
        export(self, request)
    }

    fn import_file(
        &self,
        request: v1::ImportDefinitionsRequest,
    ) -> impl Future<Output = Result<v1::ImportDefinitionsResponse>> + Send {
        import(self, request)
    }
}
