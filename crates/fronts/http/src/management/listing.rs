//! What a query selects of a list: names, an order, a page and columns.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use axum::http::StatusCode;
use axum::response::Response;
use highwater_routing::pattern::{Effort, Matching, Pattern, escape};
use highwater_service::management::ListRoom;
use highwater_web::problem::{Problem, Result};
use serde_json::{Value, json};

use super::{Request, reply, reply_text};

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
    is_reversed: bool,
}

impl<'a> Listing<'a> {
    /// Removes the items that the query excludes. As in RabbitMQ, `name` applies only together with `page`.
    pub(super) fn select<T>(request: &'a Request, items: &mut Vec<T>, name: fn(&T) -> &str) -> Result<Self> {
        let (total, mut page) = (items.len(), None);
        if let Some(number) = request.parameter("page") {
            retain_named(request, items, name)?;
            page = Some(Page::new(number, request.parameter("page_size"), total, items.len())?);
        }
        let listing = Self { request, page, is_reversed: request.flag("sort_reverse")? };
        if request.parameter("sort").is_none() {
            listing.arrange(items);
        }
        Ok(listing)
    }

    pub(super) async fn answer<T: Sync>(self, items: &[T], shown: &(dyn Fn(&T) -> Value + Sync)) -> Result<Response> {
        let text = self.request.client.build_list(&|room| self.text(items, shown, room)).await?;
        Ok(reply_text(text))
    }

    fn text<T>(
        &self,
        items: &[T],
        shown: &(dyn Fn(&T) -> Value + Sync),
        room: &mut ListRoom,
    ) -> highwater_service::Result<String> {
        let mut items: Vec<&T> = items.iter().collect();
        if let Some(field) = self.request.parameter("sort") {
            let mut keyed: Vec<_> =
                items.into_iter().map(|item| (at(&shown(item), field).map(sort_key), item)).collect();
            keyed.sort_by(|(one, _), (other, _)| one.partial_cmp(other).unwrap_or(Ordering::Equal));
            items = keyed.into_iter().map(|(_, item)| item).collect();
            self.arrange(&mut items);
        }
        let mut text = match self.page {
            Some(page) => format!(r#"{{"filtered_count":{},"item_count":{},"items":"#, page.filtered, items.len()),
            None => String::new(),
        };
        let fields = self.request.columns();
        room.write(&mut text, items.into_iter().map(|item| only(&fields, shown(item))))?;
        if let Some(Page { number, size, total, filtered }) = self.page {
            let pages = filtered.div_ceil(size);
            text += &format!(r#","page":{number},"page_count":{pages},"page_size":{size},"total_count":{total}}}"#);
        }
        Ok(text)
    }

    /// Turns a sorted list into the requested page.
    fn arrange<T>(&self, items: &mut Vec<T>) {
        if self.is_reversed {
            items.reverse();
        }
        if let Some(Page { number, size, .. }) = self.page {
            items.drain(..items.len().min((number - 1) * size));
            items.truncate(size);
        }
    }
}

impl Request {
    /// Answers with a list whose items are JSON already.
    pub(super) async fn many(&self, mut items: Vec<Value>) -> Result<Response> {
        let listing = Listing::select(self, &mut items, |item| item["name"].as_str().unwrap_or_default())?;
        listing.answer(&items, &Value::clone).await
    }

    pub(super) fn one(&self, item: Value) -> Result<Response> {
        Ok(reply(only(&self.columns(), item)))
    }

    /// Returns each requested field once. Without any, all are wanted.
    fn columns(&self) -> BTreeSet<&str> {
        self.parameter("columns").map(|fields| fields.split(',').collect()).unwrap_or_default()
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

fn sort_key(value: &Value) -> (Option<f64>, Option<bool>, Option<String>) {
    (value.as_f64(), value.as_bool(), value.as_str().map(str::to_owned))
}

fn only(fields: &BTreeSet<&str>, item: Value) -> Value {
    if fields.is_empty() {
        return item;
    }
    let mut kept = json!({});
    for (field, value) in fields.iter().filter_map(|field| Some((field, at(&item, field)?))) {
        let place = field
            .split('.')
            .try_fold(&mut kept, |outer, name| Some(outer.as_object_mut()?.entry(name).or_insert_with(|| json!({}))));
        place.into_iter().for_each(|place| place.clone_from(value));
    }
    kept
}
