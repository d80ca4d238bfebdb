//! What a query selects of a list: names, an order, a page and columns.

use std::cmp::Ordering;

use axum::http::StatusCode;
use axum::response::Response;
use highwater_routing::pattern::{Effort, Matching, Pattern, escape};
use serde_json::{Value, json};

use super::{Request, reply};
use crate::problem::{Problem, Result};

const PAGE_SIZE_DEFAULT: usize = 100;
const PAGE_SIZE_MAX: usize = 500;

#[derive(Clone, Copy)]
struct Page {
    number: usize,
    size: usize,
    total: usize,
    filtered: usize,
}

/// A list between its two steps, so that details are fetched only for the items that the answer can have.
pub(super) struct Listing<'a> {
    request: &'a Request,
    page: Option<Page>,
}

impl<'a> Listing<'a> {
    /// Removes the items that the query excludes. As in RabbitMQ, `name` applies only together with `page`.
    pub(super) fn select<T>(request: &'a Request, items: &mut Vec<T>, name: fn(&T) -> &str) -> Result<Self> {
        let (total, mut page) = (items.len(), None);
        if let Some(number) = request.parameter("page") {
            retain_named(request, items, name)?;
            page = Some(Page::new(number, request.parameter("page_size"), total, items.len())?);
        }
        if request.parameter("sort").is_none() {
            arrange(items, request, page)?;
        }
        Ok(Self { request, page })
    }

    pub(super) fn answer(self, mut items: Vec<Value>) -> Result<Response> {
        if let Some(field) = self.request.parameter("sort") {
            items.sort_by(|one, other| compare(at(one, field), at(other, field)));
            arrange(&mut items, self.request, self.page)?;
        }
        let items: Vec<_> = items.into_iter().map(|item| columns(self.request, item)).collect();
        Ok(reply(match self.page {
            None => Value::Array(items),
            Some(Page { number, size, total, filtered }) => json!({
                "filtered_count": filtered, "item_count": items.len(), "items": items, "page": number,
                "page_count": filtered.div_ceil(size), "page_size": size, "total_count": total,
            }),
        }))
    }
}

impl Request {
    /// Answers with a list that needs no further details.
    pub(super) fn many(&self, mut items: Vec<Value>) -> Result<Response> {
        Listing::select(self, &mut items, |item| item["name"].as_str().unwrap_or_default())?.answer(items)
    }

    pub(super) fn one(&self, item: Value) -> Result<Response> {
        Ok(reply(columns(self, item)))
    }
}

impl Page {
    fn new(number: &str, size: Option<&str>, total: usize, filtered: usize) -> Result<Self> {
        let (Ok(number @ 1..), Ok(size @ 1..=PAGE_SIZE_MAX)) =
            (number.parse::<usize>(), size.map_or(Ok(PAGE_SIZE_DEFAULT), str::parse))
        else {
            let text =
                format!("Invalid pagination parameters: page begins at 1, and page_size is 1 to {PAGE_SIZE_MAX}");
            return Err(Problem::new(StatusCode::BAD_REQUEST, "invalid-pagination-parameters", text));
        };
        if (number - 1).saturating_mul(size) > filtered {
            let text = format!("Page out of range, page: {number} page size: {size}, len: {filtered}");
            return Err(Problem::new(StatusCode::BAD_REQUEST, "page-out-of-range", text));
        }
        Ok(Self { number, size, total, filtered })
    }
}

/// Turns a sorted list into the requested page.
fn arrange<T>(items: &mut Vec<T>, request: &Request, page: Option<Page>) -> Result<()> {
    if request.flag("sort_reverse")? {
        items.reverse();
    }
    if let Some(Page { number, size, .. }) = page {
        items.drain(..items.len().min((number - 1) * size));
        items.truncate(size);
    }
    Ok(())
}

fn retain_named<T>(request: &Request, items: &mut Vec<T>, name_of: fn(&T) -> &str) -> Result<()> {
    let invalid =
        |error| Problem::invalid(format!("Pagination parameters are invalid: the name cannot be used: {error}"));
    let name = request.parameter("name").unwrap_or_default();
    let text = if request.flag("use_regex")? { name.to_owned() } else { escape(name) };
    let pattern = Pattern::compile(&text, Matching::AnyPartInAnyCase).map_err(invalid)?;
    let mut effort = Effort::default();
    for item in std::mem::take(items) {
        if pattern.is_match_within(name_of(&item), &mut effort).map_err(invalid)? {
            items.push(item);
        }
    }
    Ok(())
}

/// Returns a field such as `message_stats.publish`.
fn at<'a>(item: &'a Value, field: &str) -> Option<&'a Value> {
    field.split('.').try_fold(item, |value, name| value.get(name))
}

fn compare(one: Option<&Value>, other: Option<&Value>) -> Ordering {
    let [one, other] = [one, other].map(|value| value.map(|value| (value.as_f64(), value.as_bool(), value.as_str())));
    one.partial_cmp(&other).unwrap_or(Ordering::Equal)
}

fn columns(request: &Request, item: Value) -> Value {
    let Some(fields) = request.parameter("columns") else { return item };
    let mut kept = json!({});
    for (field, value) in fields.split(',').filter_map(|field| Some((field, at(&item, field)?))) {
        let place = field
            .split('.')
            .try_fold(&mut kept, |outer, name| Some(outer.as_object_mut()?.entry(name).or_insert_with(|| json!({}))));
        place.into_iter().for_each(|place| place.clone_from(value));
    }
    kept
}
