//! The HTTP API under `/v1`. One list gives both the routes and their specification.
#![allow(unused_qualifications, reason = "in the code that utoipa generates")]

mod calls;
mod clock;
mod connections;
mod dead;
mod events;
mod extract;
mod groups;
mod jobs;
mod limits;
mod operate;
mod publish;
mod purge;
mod queues;
mod read;
mod schedules;
mod topics;
mod webhooks;
mod work;

use axum::Router;
use axum::http::{Method, StatusCode, Uri};
use highwater_web::client::Client;
use highwater_web::problem::{self, Problem};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Content, OpenApi, Ref, ResponseBuilder, Server};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::extract::Json;

pub(crate) use self::events::keep_event_source;

#[derive(utoipa::OpenApi)]
#[openapi(
    info(title = "Highwater", description = "Publish messages, read them, and work on them as a queue."),
    components(schemas(Problem)),
    security((), ("password" = []), ("token" = [])),
)]
struct Head;

fn described_routes() -> OpenApiRouter {
    OpenApiRouter::with_openapi(<Head as utoipa::OpenApi>::openapi())
        .routes(routes!(topics::list_topics, topics::create_topic))
        .routes(routes!(topics::describe_topic, topics::delete_topic))
        .routes(routes!(publish::publish))
        .routes(routes!(publish::publish_batch))
        .routes(routes!(read::read))
        .routes(routes!(events::follow))
        .routes(routes!(queues::list_queues))
        .routes(routes!(queues::describe_queue, queues::set_queue, queues::delete_queue))
        .routes(routes!(queues::pause_queue))
        .routes(routes!(queues::resume_queue))
        .routes(routes!(limits::describe_limits))
        .routes(routes!(limits::set_tenant_limits, limits::remove_tenant_limits))
        .routes(routes!(operate::find_queue))
        .routes(routes!(operate::set_history))
        .routes(routes!(operate::replay))
        .routes(routes!(operate::find_message))
        .routes(routes!(connections::list_connections))
        .routes(routes!(connections::close_connection))
        .routes(routes!(work::receive))
        .routes(routes!(work::settle))
        .routes(routes!(purge::purge_queue))
        .routes(routes!(dead::list_dead))
        .routes(routes!(dead::redrive))
        .routes(routes!(dead::drop_dead))
        .routes(routes!(jobs::submit_job))
        .routes(routes!(jobs::describe_job))
        .routes(routes!(jobs::cancel_job))
        .routes(routes!(jobs::reschedule_job))
        .routes(routes!(groups::list_groups))
        .routes(routes!(groups::describe_group))
        .routes(routes!(groups::commit_offsets))
        .routes(routes!(groups::seek_group))
        .routes(routes!(schedules::list_schedules))
        .routes(routes!(schedules::describe_schedule, schedules::set_schedule, schedules::delete_schedule))
        .routes(routes!(schedules::pause_schedule))
        .routes(routes!(schedules::resume_schedule))
        .routes(routes!(webhooks::list_webhooks))
        .routes(routes!(webhooks::describe_webhook, webhooks::set_webhook, webhooks::delete_webhook))
        .routes(routes!(webhooks::list_webhook_calls))
        .routes(routes!(webhooks::test_webhook))
        .routes(routes!(webhooks::rotate_webhook_secret))
        .routes(routes!(calls::list_calls))
        .routes(routes!(calls::make_call))
        .routes(routes!(clock::advance_clock))
        .routes(routes!(specification))
}

pub(crate) fn routes() -> Router {
    Router::from(described_routes()).method_not_allowed_fallback(no_such_method).fallback(no_such_path)
}

/// Returns this specification.
#[utoipa::path(get, path = "/v1/openapi.json", tag = "api", responses((status = 200, description = "OpenAPI 3.1.", body = Object)))]
async fn specification(client: Client) -> Json<OpenApi> {
    let servers = (!client.path_prefix.is_empty()).then(|| vec![Server::new(&*client.path_prefix)]);
    let mut specification = described();
    specification.servers = servers;
    Json(specification)
}

fn described() -> OpenApi {
    let mut specification = described_routes().into_openapi();
    let components = specification.components.get_or_insert_default();
    for (name, scheme) in [("password", HttpAuthScheme::Basic), ("token", HttpAuthScheme::Bearer)] {
        components.add_security_scheme(name, SecurityScheme::Http(Http::new(scheme)));
    }
    let problem = Content::new(Some(Ref::from_schema_name("Problem")));
    let failed =
        ResponseBuilder::new().description("The request failed.").content(problem::MEDIA_TYPE, problem).build();
    for path in specification.paths.paths.values_mut() {
        for operation in [&mut path.get, &mut path.post, &mut path.put, &mut path.delete].into_iter().flatten() {
            operation.responses.responses.insert("default".to_owned(), failed.clone().into());
        }
    }
    specification
}

async fn no_such_method(method: Method, uri: Uri) -> Problem {
    let text = format!("{} does not allow {method}; the Allow header lists the allowed methods", uri.path());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", text)
}

async fn no_such_path(uri: Uri) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "unknown-path",
        format!("there is no {}; /v1/openapi.json lists all paths", uri.path()),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_stands_in_the_specification_and_on_its_page() {
        // The router lists its paths only in this form.
        let router = format!("{:?}", routes());
        let routed: BTreeSet<_> = router.split('"').filter(|text| text.starts_with("/v1")).collect();
        let specification = described();
        assert_eq!(routed, specification.paths.paths.keys().map(String::as_str).collect());
        assert!(routed.len() > 20);
        for path in routed {
            assert!(
                include_str!("../../../../docs/protocols/http.md").contains(&format!(" {path}`")),
                "docs/protocols/http.md lacks {path}"
            );
        }
        let (text, schemas) = (specification.to_json().unwrap(), specification.components.unwrap().schemas);
        for name in text.split("#/components/schemas/").skip(1).filter_map(|rest| rest.split('"').next()) {
            assert!(schemas.contains_key(name), "the schema {name} is missing");
        }
    }
}
