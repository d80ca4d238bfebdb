//! The operations on the settings of groups. The settings are in the cluster's metadata, so every node answers.

use futures_util::future::BoxFuture;
use highwater_api_log::topics::GroupSettings;
use highwater_groups::consumer::GroupId;
use highwater_metadata::group_config::GroupOverrides;
use highwater_metadata::{Access, Command, GroupConfigChange};
use highwater_types::Operation::{AlterConfigs, DescribeConfigs};

use super::Client;
use crate::{Decoded, Result};

impl Client {
    /// Returns the settings that a group has set, and those of the node that apply to all groups.
    pub fn group_settings(&self, group: &str) -> Result<(GroupOverrides, GroupSettings)> {
        self.0.check("group_settings", &Access::group(DescribeConfigs, group))?;
        let own = self.0.router.image().group_overrides(GroupId::new(group)?.as_str()).cloned();
        Ok((own.unwrap_or_default(), self.0.group_settings()))
    }

    /// Lists the groups that have settings of their own and that the client may see, sorted by name.
    pub fn configured_groups(&self) -> Result<Vec<String>> {
        self.0.check("configured_groups", &Access::cluster(DescribeConfigs))?;
        Ok(self.0.router.image().configured_groups().filter(|group| self.0.sees_group(group)).cloned().collect())
    }

    /// Changes the settings of a group, which need not exist.
    pub fn alter_group_settings<'a>(
        &'a self,
        group: &'a str,
        change: Decoded<GroupConfigChange>,
        is_validate_only: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let action = if is_validate_only { "validate_alter_group_settings" } else { "alter_group_settings" };
            let about = || change.as_ref().map(summary_of).unwrap_or_default();
            let grant = self.0.authorize(action, &[Access::group(AlterConfigs, group)], &about)?;
            let alter = async {
                let command = Command::ConfigureGroup { group: GroupId::new(group)?.to_string(), change: change? };
                // Checked here in any case, because an older controller could not even read the command.
                self.0.validate(&command)?;
                if !is_validate_only {
                    self.0.charged_controller().submit(command).await?;
                }
                Ok(())
            };
            grant.end(alter.await)
        })
    }
}

fn summary_of(change: &GroupConfigChange) -> String {
    let set = change.set.iter().map(|(name, value)| format!("{name}={value}"));
    set.chain(change.unset.iter().map(|name| format!("unset {name}"))).collect::<Vec<_>>().join(", ")
}
