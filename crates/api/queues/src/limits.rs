//! Limits the size of answers to what gRPC clients accept by default. A larger message is sent alone.

use highwater_types::limits;
use prost::Message;

/// The maximum size of the messages in an answer. The limit of clients leaves room for their encoding and the other
/// fields.
pub(crate) const ANSWER_BYTES: usize = limits::ANSWER_BYTES_DEFAULT;

/// The maximum number of messages in an answer to an operator, and the number if the request sets none.
const MESSAGES_MAX: u32 = 10_000;
const MESSAGES_DEFAULT: u32 = 100;
/// Records make messages larger, so fewer fit into an answer.
const MESSAGES_WITH_RECORDS_MAX: u32 = 500;

/// Returns how many messages the answer to an operator may have.
pub(crate) fn messages_max(requested: u32, with_records: bool) -> usize {
    let limit = if with_records { MESSAGES_WITH_RECORDS_MAX } else { MESSAGES_MAX };
    let max = if requested == 0 { MESSAGES_DEFAULT } else { requested }.min(limit);
    usize::try_from(max).unwrap_or(usize::MAX)
}

/// A part of a list, and whether the list continues.
pub(crate) struct Part<M> {
    pub(crate) messages: Vec<M>,
    pub(crate) has_more: bool,
}

impl<M: Message> Part<M> {
    /// Returns the first messages of a list that fit into an answer, at most `max`.
    pub(crate) fn of(mut messages: Vec<M>, max: usize, has_more: bool) -> Self {
        let fitting = fitting(messages.iter().map(Message::encoded_len), ANSWER_BYTES).min(max);
        let has_more = has_more || fitting < messages.len();
        messages.truncate(fitting);
        Self { messages, has_more }
    }

    /// Joins the answers of partitions in order, up to the first that is incomplete: the client continues after the
    /// last message.
    pub(crate) fn joined(parts: impl IntoIterator<Item = Self>, max: usize) -> Self {
        let mut messages = Vec::new();
        let mut has_more = false;
        for part in parts {
            if has_more || messages.len() >= max {
                has_more |= !part.messages.is_empty();
                break;
            }
            messages.extend(part.messages);
            has_more = part.has_more;
        }
        Self::of(messages, max, has_more)
    }
}

/// Returns how many of these sizes fit into `bytes_max`: at least the first.
pub(crate) fn fitting(sizes: impl Iterator<Item = usize>, bytes_max: usize) -> usize {
    let mut bytes = 0_usize;
    let is_room = |(place, size): &(usize, usize)| {
        bytes = bytes.saturating_add(*size);
        *place == 0 || bytes <= bytes_max
    };
    sizes.enumerate().take_while(is_room).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(sizes: &[usize], has_more: bool) -> Part<Vec<u8>> {
        Part { messages: sizes.iter().map(|size| vec![7; *size]).collect(), has_more }
    }

    fn sizes(part: Part<Vec<u8>>) -> (Vec<usize>, bool) {
        (part.messages.iter().map(Vec::len).collect(), part.has_more)
    }

    #[test]
    fn an_answer_has_room_for_so_many_bytes_and_one_that_is_larger_goes_alone() {
        assert_eq!(fitting([4, 4, 3].into_iter(), 10), 2);
        assert_eq!(fitting([40, 4].into_iter(), 10), 1);
        assert_eq!(fitting([4, 40].into_iter(), 10), 1);
        assert_eq!(fitting(std::iter::empty(), 10), 0);
    }

    #[test]
    fn a_list_over_partitions_ends_at_the_first_gap() {
        assert_eq!(sizes(Part::joined([part(&[1, 2], false), part(&[3], false)], 10)), (vec![1, 2, 3], false));
        assert_eq!(sizes(Part::joined([part(&[1, 2], true), part(&[3], false)], 10)), (vec![1, 2], true));
        assert_eq!(sizes(Part::joined([part(&[1, 2], false), part(&[3], false)], 2)), (vec![1, 2], true));
        assert_eq!(sizes(Part::joined([part(&[1, 2], false), part(&[], false)], 2)), (vec![1, 2], false));
    }
}
