//! `highwater queue tenant`: changes and lists the limits of single tenants.

use clap::Args;
use highwater_client::{Admin, QueueDescription, QueueRate, TenantLimits};

use super::QueueArg;
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report, Table, row};

/// Arguments of `queue tenant`.
#[derive(Debug, Args)]
#[command(after_help = "Without options, it lists the tenants that have limits of their own.")]
pub(crate) struct TenantArgs {
    #[command(flatten)]
    queue: QueueArg,
    /// The value of the tenant's header [default: all]
    #[arg(value_name = "TENANT")]
    tenant: Option<String>,
    /// Its maximum rate of deliveries per partition, in place of --tenant-rate: off, or such as 100/s
    #[arg(long, value_name = "RATE", requires = "tenant")]
    rate: Option<QueueRate>,
    /// Its maximum number of leased messages per partition, in place of --tenant-concurrency; 0 is no limit
    #[arg(long, value_name = "COUNT", requires = "tenant")]
    concurrency: Option<u32>,
    /// Remove its limits, so that those of the queue apply
    #[arg(long, requires = "tenant", conflicts_with_all = ["rate", "concurrency"])]
    remove: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Changes the limits of a tenant if that is asked for, and prints the limits that apply.
pub(super) async fn run(admin: &Admin, args: TenantArgs) -> Result<(), CliError> {
    let queue = args.queue.resolve(admin).await?;
    let topic = queue.topic.as_str();
    let sets = args.rate.is_some() || args.concurrency.is_some();
    if let Some(tenant) = &args.tenant {
        let mut limits = TenantLimits::new(tenant);
        limits.rate = args.rate;
        limits.concurrency = args.concurrency;
        if sets {
            admin.set_tenant_limits(topic, &queue.group, limits).await.about(&queue)?;
        } else if args.remove {
            admin.remove_tenant_limits(topic, &queue.group, tenant).await.about(&queue)?;
        }
    }
    let described = admin.describe_queue(topic, &queue.group).await.about(&queue)?;
    if sets {
        explain_partitions(&described);
    }
    let mut tenants = described.tenant_limits.clone();
    if let Some(tenant) = args.tenant {
        tenants.retain(|limits| limits.tenant == tenant);
        tenants.resize(1, TenantLimits::new(tenant));
    }
    args.output.print(&tenants.into_iter().map(|limits| TenantRow::new(limits, &described)).collect::<Vec<_>>())
}

/// Points out that a tenant can exceed its limits if its messages are spread over partitions.
pub(super) fn explain_partitions(queue: &QueueDescription) {
    let partitions = queue.partitions.len();
    if partitions > 1 {
        remark(format!(
            "the limits of a tenant apply in each of the {partitions} partitions; use the tenant as the key of its \
             messages to keep them in one"
        ));
    }
}

row! {
    struct TenantRow(own: TenantLimits, queue: &QueueDescription) {
        tenant: String = own.tenant,
        rate: String = own.rate.or(queue.settings.tenant_rate).unwrap_or_default().to_string(),
        concurrency: u32 = own.concurrency.or(queue.settings.tenant_concurrency).unwrap_or_default(),
        has_own_rate: bool = own.rate.is_some(),
        has_own_concurrency: bool = own.concurrency.is_some(),
    }
}

impl Report for Vec<TenantRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "no tenant has limits of its own\n".to_owned();
        }
        let shown = |value: String, is_own: bool| if is_own { value } else { format!("{value} (default)") };
        let rows = self.iter().map(|row| {
            let concurrency = if row.concurrency == 0 { "off".to_owned() } else { row.concurrency.to_string() };
            (&row.tenant, shown(row.rate.clone(), row.has_own_rate), shown(concurrency, row.has_own_concurrency))
        });
        Table::new(["TENANT", "RATE", "CONCURRENCY"]).rows(rows).render(page)
    }
}
