//! The client for S3, from the node's settings and from the variables and files that the tools of AWS read.
//!
//! Invariant: no metadata service is asked unless a setting allows it. The library would do so when it has no credentials.

mod profile;
mod transport;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{self, AmazonS3Builder};
use object_store::{ObjectStore, RetryConfig};

use self::profile::Profile;
use self::transport::Transport;
use crate::location::{is_name, virtual_host};
use crate::{Checksum, S3Options, is_endpoint};

/// Returns the value of an environment variable, unless it is empty.
pub(crate) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// These retries only bridge a closed connection or a single error. Longer ones would let a deletion outlast the check of the
/// owner, so an overloaded server is left to `Bucket::backing_off`.
const RETRIES_MAX: usize = 2;
const RETRY_TIME_MAX: Duration = Duration::from_secs(2);

const KEY: &[&str] = &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
const WEB_IDENTITY: &[&str] =
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_ROLE_SESSION_NAME", "AWS_ENDPOINT_URL_STS"];
const CONTAINER: &[&str] = &[
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

pub(crate) fn store(bucket: &str, options: &S3Options, variables: Variables<'_>) -> Result<Arc<dyn ObjectStore>> {
    let profile = Profile::new(variables);
    let values = profile.read();
    let inherited =
        |names: &[&str], key: &str| names.iter().find_map(|name| variables(name)).or_else(|| values.get(key).cloned());
    let endpoint =
        options.endpoint.clone().or_else(|| inherited(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"], "endpoint_url"));
    let region = options.region.clone().or_else(|| inherited(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region"));
    let region = Some(region.unwrap_or_else(|| "us-east-1".to_owned())).filter(|region| is_name(region));
    let builder = with_credentials(profile, options, variables)?
        .with_bucket_name(bucket)
        .with_region(region.ok_or("its region is not a name such as eu-west-1: set bucket.region")?)
        .with_http_connector(Transport::new(inherited(&["AWS_CA_BUNDLE"], "ca_bundle").as_deref())?)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() })
        // Uploads are read back and compared, so the signature need not cover them.
        .with_unsigned_payload(true)
        .with_disable_bulk_delete(true);
    let builder = match options.checksum {
        Checksum::Sha256 => builder.with_checksum_algorithm(aws::Checksum::SHA256),
        Checksum::Crc64Nvme => builder.with_checksum_algorithm(aws::Checksum::CRC64NVME),
        Checksum::None => builder,
    };
    Ok(Arc::new(with_server(builder, bucket, endpoint, options.is_virtual_hosted)?.build()?))
}

fn with_server(
    builder: AmazonS3Builder,
    bucket: &str,
    endpoint: Option<String>,
    is_virtual_hosted: bool,
) -> Result<AmazonS3Builder> {
    match endpoint {
        Some(endpoint) if !is_endpoint(&endpoint) => {
            Err("its endpoint is not a URL such as https://HOST:PORT: set bucket.endpoint".into())
        }
        Some(endpoint) if is_virtual_hosted => {
            let endpoint = virtual_host(&endpoint, bucket)
                .ok_or("bucket.virtual_hosted needs an endpoint with a host name: set bucket.endpoint")?;
            Ok(builder.with_endpoint(endpoint).with_virtual_hosted_style_request(true))
        }
        Some(endpoint) => Ok(builder.with_endpoint(endpoint)),
        // Amazon's certificates do not cover a name with a dot.
        None => Ok(builder.with_virtual_hosted_style_request(is_virtual_hosted || !bucket.contains('.'))),
    }
}

fn with_credentials(profile: Profile, options: &S3Options, variables: Variables<'_>) -> Result<AmazonS3Builder> {
    let (mut builder, mut source) = (AmazonS3Builder::new(), None);
    for names in [KEY, WEB_IDENTITY] {
        if let (None, [one, other, ..]) = (source, names) {
            match (variables(one), variables(other)) {
                (Some(_), Some(_)) => source = Some(names),
                (Some(_), None) => return Err(format!("{one} is set, and {other} is not").into()),
                (None, _) => {}
            }
        }
    }
    let names = match (source, profile.credential()) {
        (Some(names), _) => names,
        (None, Ok(_)) => return Ok(builder.with_credentials(Arc::new(profile))),
        (None, Err(_)) if options.uses_instance_role => CONTAINER,
        (None, Err(reason)) => {
            let advice =
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or bucket.instance_role for the machine's role";
            return Err(format!("there are no credentials ({reason}): {advice}").into());
        }
    };
    for (name, value) in names.iter().filter_map(|name| Some((name, variables(name)?))) {
        // A secret that was made from a file often ends with a line break.
        let value = value.trim();
        if value.contains(char::is_control) {
            return Err(format!("{name} contains a control character").into());
        }
        builder = builder.with_config(name.to_ascii_lowercase().parse()?, value);
    }
    Ok(builder)
}
