//! The users of the cluster, as operators manage them.

use highwater_metadata::{Command, SetUserMode, User};
use highwater_proto::v1;
use highwater_runtime as runtime;

use super::Password;
use super::hash::{Mechanism, random};
use super::node_secret::new_node_secret;
use crate::Service;
use crate::error::{ApiError, Result};

impl Service {
    /// Changes users, their keys or their rights, and waits until the change holds at every node. A client goes on at once at
    /// any node, and does not repeat a request that was refused for its login or its rights.
    pub async fn change_access(&self, command: Command) -> Result<()> {
        self.controller.submit(command).await?;
        self.controller.until_applied_everywhere().await;
        Ok(())
    }

    pub async fn create_user(&self, request: v1::CreateUserRequest) -> Result<v1::CreateUserResponse> {
        self.set_user(request.name, Password::Plain(request.password), request.admin, SetUserMode::Create).await?;
        Ok(v1::CreateUserResponse {})
    }

    /// Replaces the password of a user.
    pub async fn set_password(&self, request: v1::SetPasswordRequest) -> Result<v1::SetPasswordResponse> {
        self.set_user(request.name, Password::Plain(request.password), false, SetUserMode::Replace).await?;
        Ok(v1::SetPasswordResponse {})
    }

    /// Gives a user these roles, and no others.
    pub async fn set_roles(&self, request: v1::SetRolesRequest) -> Result<v1::SetRolesResponse> {
        self.change_access(Command::SetRoles { name: request.name, roles: request.roles }).await?;
        Ok(v1::SetRolesResponse {})
    }

    pub async fn delete_user(&self, request: v1::DeleteUserRequest) -> Result<v1::DeleteUserResponse> {
        self.change_access(Command::RemoveUser { name: request.name }).await?;
        Ok(v1::DeleteUserResponse {})
    }

    pub async fn list_users(&self, _: v1::ListUsersRequest) -> Result<v1::ListUsersResponse> {
        let image = self.router.image();
        let users = image.users().map(|user| v1::User {
            name: user.name.clone(),
            admin: user.is_admin,
            roles: user.roles.clone(),
        });
        Ok(v1::ListUsersResponse { users: users.collect() })
    }

    /// Creates the first user of a cluster. Returns whether it did: a cluster with an administrator stays as it is.
    pub async fn create_first_user(&self, name: &str, password: &str) -> Result<bool> {
        let password_id =
            self.set_user(name.to_owned(), Password::Plain(password.to_owned()), true, SetUserMode::First).await?;
        Ok(self.router.image().user(name).is_some_and(|user| user.password_id == password_id))
    }

    /// Returns whether a user has this password already.
    pub async fn has_password(&self, user: User, password: Password) -> Result<bool> {
        let _turn = self.budget(crate::Budget::PasswordChecks).acquire(1).await;
        runtime::blocking(move || password.is_of(&user)).await.map_err(|_| ApiError::shutting_down())
    }

    /// Returns the number of the new password. A known user stays an administrator, or none.
    pub async fn set_user(&self, name: String, password: Password, is_admin: bool, mode: SetUserMode) -> Result<u64> {
        password.check()?;
        let turn = self.budget(crate::Budget::PasswordChecks).acquire(1).await;
        let made = runtime::blocking(move || {
            let [sha256, sha512] = Mechanism::ALL.map(|mechanism| password.verifier(mechanism));
            let password_id = u64::from_le_bytes(random::<8>());
            User { name, password_id, sha256, sha512, is_admin, ..User::default() }
        });
        let user = made.await.map_err(|_| ApiError::shutting_down())?;
        drop(turn);
        let password_id = user.password_id;
        self.change_access(Command::SetUser { user, mode, node_secret: new_node_secret() }).await?;
        Ok(password_id)
    }
}
