//! The requests that create, change and delete mirrors.

use highwater_api_core::login::Login;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::mirror::{Action, Mirror, MirrorCommand, MirrorConfig, Patterns, SourceLogin, Steering};
use highwater_metadata::{Command, CommandError, Context, MetadataImage, MetadataRecord, decide};
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, TopicId, TopicName};

use crate::{MirrorService, SourceError, findings};

impl MirrorService {
    pub async fn create_mirror(&self, request: v1::CreateMirrorRequest) -> Result<v1::MirrorPlan> {
        let config = with_settings(MirrorConfig::default(), request.settings);
        let mut mirror = Mirror { name: request.name, config, is_standby: request.standby, ..Mirror::default() };
        self.check_administrator("create a mirror")?;
        self.decide_mirror(&mirror.name, MirrorCommand::Create(Box::new(mirror.clone())))?;
        let plan = Box::pin(self.plan(&mut mirror, request.validate_only)).await.map_err(refusal)?;
        if !request.validate_only {
            self.change_mirror(&mirror.name.clone(), MirrorCommand::Create(Box::new(mirror))).await?;
        }
        Ok(plan)
    }

    pub async fn update_mirror(&self, request: v1::UpdateMirrorRequest) -> Result<v1::MirrorPlan> {
        self.check_administrator("change a mirror")?;
        let mut mirror = Mirror::clone(&*self.mirror(&request.name)?);
        mirror.config = with_settings(mirror.config, request.settings);
        let command = MirrorCommand::Configure(Box::new(mirror.config.clone()));
        self.decide_mirror(&request.name, command.clone())?;
        let plan = Box::pin(self.plan(&mut mirror, request.validate_only)).await.map_err(refusal)?;
        if !request.validate_only {
            self.change_mirror(&request.name, command).await?;
        }
        Ok(plan)
    }

    pub async fn delete_mirror(&self, request: v1::DeleteMirrorRequest) -> Result<v1::DeleteMirrorResponse> {
        self.check_administrator("delete a mirror")?;
        self.mirror(&request.name)?;
        self.change_mirror(&request.name, MirrorCommand::Remove { deletes_topics: request.delete_topics }).await?;
        Ok(v1::DeleteMirrorResponse {})
    }

    pub async fn steer_mirror(&self, request: v1::SteerMirrorRequest) -> Result<v1::SteerMirrorResponse> {
        let action = match request.action() {
            v1::MirrorAction::Pause => Action::Pause,
            v1::MirrorAction::Resume => Action::Resume,
            v1::MirrorAction::Promote => Action::Promote,
            v1::MirrorAction::FailOver => Action::FailOver,
            v1::MirrorAction::Cancel => Action::Cancel,
            v1::MirrorAction::Unspecified => {
                return Err(ApiError::invalid("the request names no action that this node knows"));
            }
        };
        let topics = request.topics.iter().map(|name| TopicName::new(name)).collect::<Result<_, _>>()?;
        let command = MirrorCommand::Steer(Steering { action, topics, accepts_loss: request.accept_loss });
        let records = self.decide_mirror(&request.name, command.clone())?;
        let image = self.router.image();
        let name = |record: &MetadataRecord| match record {
            MetadataRecord::TopicMirrored { topic, .. } => Some(image.topic_by_id(*topic)?.name.to_string()),
            _ => None,
        };
        let mut answer =
            v1::SteerMirrorResponse { topics: records.iter().filter_map(name).collect(), waits_for: Vec::new() };
        if action == Action::Promote {
            let mut begun = MetadataImage::clone(&image);
            records.iter().for_each(|record| begun.replay(record));
            // The checks concern all groups, also those that the user may not see.
            let node = self.as_node();
            if !request.accept_loss {
                Box::pin(node.check_still_deleted(&begun, &request.name)).await?;
            }
            match request.validate_only {
                true => answer.waits_for = Box::pin(node.rehearse_promotion(&begun, &request.name)).await?,
                false => Box::pin(node.check_readers(&begun, &request.name)).await?,
            }
        }
        if !request.validate_only {
            self.change_mirror(&request.name, command).await?;
        }
        Ok(answer)
    }

    pub(crate) fn mirror(&self, name: &str) -> Result<std::sync::Arc<Mirror>> {
        self.router
            .image()
            .mirror(name)
            .cloned()
            .ok_or_else(|| refused(&CommandError::UnknownMirror { name: name.to_owned() }))
    }

    /// A mirror makes nodes connect to any address and adds rules, and a standby gets the hashes of all passwords. No rule
    /// grants that much.
    pub fn check_administrator(&self, what: &str) -> Result<()> {
        match self.login() {
            Login::User { name, .. } if !self.router.image().user(name).is_some_and(|user| user.is_admin) => {
                Err(ApiError::new(
                    ErrorCode::PermissionDenied,
                    format!("user '{name}' may not {what}; only an administrator may"),
                ))
            }
            _ => Ok(()),
        }
    }

    /// Returns what the controller would decide by the metadata of this node.
    fn decide_mirror(&self, name: &str, command: MirrorCommand) -> Result<Vec<MetadataRecord>> {
        self.require(FeatureLevel::NINETEEN, "a mirror")?;
        let now = self.clock.now();
        let policy = self.controller.policy();
        let topic_id = TopicId::from_bytes([0; 16]);
        let context = Context {
            now,
            topic_id,
            seed: 0,
            policy,
            levels: Default::default(),
            disks: Default::default(),
            user: None,
        };
        let decision = decide(&self.router.image(), &Command::Mirror { name: name.to_owned(), command }, &context);
        Ok(decision.map_err(|error| refused(&error))?.records)
    }
}

fn with_settings(mut config: MirrorConfig, settings: Option<v1::MirrorSettings>) -> MirrorConfig {
    let v1::MirrorSettings { addresses, login, topics, groups, rate, skip_acls } = settings.unwrap_or_default();
    if !addresses.is_empty() {
        config.addresses = addresses;
    }
    if let Some(v1::MirrorLogin {
        tls,
        ca_certificates,
        certificate,
        key,
        skip_host_name_check,
        mechanism,
        user,
        password,
    }) = login
    {
        let uses_tls = tls;
        let authorities = ca_certificates;
        let skips_name_check = skip_host_name_check;
        config.login =
            SourceLogin { uses_tls, authorities, certificate, key, skips_name_check, mechanism, user, password };
    }
    MirrorConfig {
        topics: with_patterns(config.topics, topics),
        groups: with_patterns(config.groups, groups),
        rate: rate.unwrap_or(config.rate),
        skips_rules: skip_acls.unwrap_or(config.skips_rules),
        ..config
    }
}

/// Exclusions alone are added, because they would otherwise widen the selection to everything else.
fn with_patterns(mut patterns: Patterns, given: Option<v1::MirrorPatterns>) -> Patterns {
    let v1::MirrorPatterns { included, mut excluded } = given.unwrap_or_default();
    if !included.is_empty() {
        return Patterns { included, excluded };
    }
    excluded.retain(|pattern| !patterns.excluded.contains(pattern));
    patterns.excluded.append(&mut excluded);
    patterns
}

fn refused(error: &CommandError) -> ApiError {
    ApiError::new(error.code(), error.to_string())
}

/// The code is not one after which clients retry, because a wrong address or password stays wrong.
pub(crate) fn refusal(error: SourceError) -> ApiError {
    ApiError::invalid(format!("cannot read from the source: {error}; {}", findings::advice(error.kind)))
}
