//! Creates and revokes the tokens by which programs log in.

use highwater_notation::text::{ms, parse_duration};
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;

#[derive(Deserialize)]
pub(crate) struct CreateToken {
    name: String,
    user: String,
    /// A duration; empty for never.
    #[serde(default)]
    expires: String,
}

impl Action for CreateToken {
    const PATH: &'static str = "/console/tokens/create";
    const SECTION: Section = Section::Tokens;
    const RETURNS_SECRET: bool = true;

    fn command(&self) -> String {
        Command::new("token create", &[&self.name, &self.user]).option("expires", self.expires.trim()).line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let lifetime = Some(self.expires.trim()).filter(|text| !text.is_empty()).map(parse_duration);
        let lifetime = lifetime.transpose().map_err(Problem::invalid)?;
        let lifetime_ms = lifetime.map(|lifetime| i64::try_from(ms(lifetime)).unwrap_or(i64::MAX));
        let request = v1::CreateTokenRequest { name: self.name.clone(), user: self.user.clone(), lifetime_ms };
        Ok(client.create_token(request).await?.secret)
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteToken {
    name: String,
}

impl Action for DeleteToken {
    const PATH: &'static str = "/console/tokens/delete";
    const SECTION: Section = Section::Tokens;

    fn command(&self) -> String {
        Command::new("token delete", &[&self.name]).flag("yes", true).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! {
            p.notice.bad { "Nobody can log in with " b { (self.name) } " any more, and its connections end within seconds." }
        };
        Ok(Some(Preview { order: "Delete the token".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.delete_token(v1::DeleteTokenRequest { name: self.name.clone() }).await?;
        Ok(format!("Deleted {}.", self.name))
    }
}
