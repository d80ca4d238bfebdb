//! Tests of what one user can do to the others: budgets, quotas, and the headers that consumers rely on.

mod budgets;
mod fills;
mod harness;
mod headers;
mod matching;
mod quotas;
mod spread_consumers;
mod stored;
mod waiting;
