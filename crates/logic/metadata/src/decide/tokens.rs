//! Decisions about tokens.

use highwater_types::FeatureLevel;

use super::done;
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;
use crate::token::{TOKENS_MAX, Token};
use crate::user::User;

pub(super) fn create(image: &MetadataImage, token: &Token, context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::THREE, "a token")?;
    let name = token.name.clone();
    if let Some(reason) = User::invalid_name(&name) {
        return Err(CommandError::InvalidToken { name, reason });
    }
    if image.user(&token.user).is_none() {
        return Err(CommandError::UnknownUser { name: token.user.clone() });
    }
    if image.tokens().any(|known| known.name == name) {
        return Err(CommandError::TokenExists { name });
    }
    if image.tokens().len() >= TOKENS_MAX {
        return Err(CommandError::TooManyTokens);
    }
    done(vec![MetadataRecord::TokenSet(token.clone())])
}

pub(super) fn remove(image: &MetadataImage, name: &str) -> Result<Decision, CommandError> {
    let known = image.tokens().find(|token| token.name == name);
    let known = known.ok_or_else(|| CommandError::UnknownToken { name: name.to_owned() })?;
    done(vec![MetadataRecord::TokenRemoved { digest: known.digest.clone() }])
}

/// Returns the records that withdraw all tokens of a user, so that a later user of the same name has none of them.
pub(super) fn removed_with(image: &MetadataImage, user: &str) -> impl Iterator<Item = MetadataRecord> {
    let theirs = image.tokens().filter(move |token| token.user == user);
    theirs.map(|token| MetadataRecord::TokenRemoved { digest: token.digest.clone() })
}
