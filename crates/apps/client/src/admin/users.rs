//! The users of a cluster.

use highwater_proto::v1;

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// A user of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The name.
    pub name: String,
    /// Whether the user may do everything, without any rule.
    pub is_admin: bool,
    /// The roles, whose rules also apply to the user.
    pub roles: Vec<String>,
}

wire_structs! {
    User => User { name, is_admin = admin, roles }
}

impl Admin {
    /// Creates a user, who may do what [rules](Self::add_rules) allow. In a cluster without an administrator the user
    /// becomes one, and from then on everybody needs a login.
    ///
    /// # Errors
    /// Fails if the user exists, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// admin.create_user("billing", "correct horse battery staple").await
    /// # }
    /// ```
    pub async fn create_user(&self, name: &str, password: &str) -> Result<(), RequestError> {
        self.create(name, password, false).await
    }

    /// Creates an administrator: a user who may do everything.
    ///
    /// # Errors
    /// Fails if the user exists, or if the request fails.
    pub async fn create_admin(&self, name: &str, password: &str) -> Result<(), RequestError> {
        self.create(name, password, true).await
    }

    async fn create(&self, name: &str, password: &str, admin: bool) -> Result<(), RequestError> {
        let message = v1::CreateUserRequest { name: name.to_owned(), password: password.to_owned(), admin };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Replaces the password of a user. Connections that used the old one are closed within seconds.
    ///
    /// # Errors
    /// Fails if the user does not exist, or if the request fails.
    pub async fn set_password(&self, name: &str, password: &str) -> Result<(), RequestError> {
        let message = v1::SetPasswordRequest { name: name.to_owned(), password: password.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |_| ()).await
    }

    /// Replaces the roles of a user. The rules of the role `reader` are those of the user `role:reader`.
    ///
    /// # Errors
    /// Fails if the user does not exist or the name of a role is invalid, or if the request fails.
    pub async fn set_roles(
        &self,
        name: &str,
        roles: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), RequestError> {
        let roles = roles.into_iter().map(Into::into).collect();
        let message = v1::SetRolesRequest { name: name.to_owned(), roles };
        self.call(RetryPolicy::Idempotent, message, |_| ()).await
    }

    /// Deletes a user, whose connections end within seconds.
    ///
    /// # Errors
    /// Fails if the user does not exist or is the last administrator, or if the request fails.
    pub async fn delete_user(&self, name: &str) -> Result<(), RequestError> {
        let message = v1::DeleteUserRequest { name: name.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns all users, sorted by name.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_users(&self) -> Result<Vec<User>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListUsersRequest {}, |answer| answer.users).await
    }
}
