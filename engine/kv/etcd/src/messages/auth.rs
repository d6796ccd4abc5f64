use super::ResponseHeader;
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The access that a permission grants.
    PermissionType { 0 READ, 1 WRITE, 2 READWRITE }
}

messages! {
    /// A permission on a key range.
    Permission { 1 perm_type "permType": PermissionType, 2 key: Bytes, 3 range_end: Bytes }
    /// Reports whether authentication is enabled.
    AuthStatusResponse { 1 header: Option<ResponseHeader>, 2 enabled: bool, 3 auth_revision "authRevision": u64 }
    /// An authentication request.
    Credentials { 1 name: String, 2 password: String }
    /// The token that later calls send in the `token` header.
    AuthenticateResponse { 1 header: Option<ResponseHeader>, 2 token: String }
    /// The options of a new user.
    UserAddOptions { 1 no_password: bool }
    /// Adds a user.
    AuthUserAddRequest {
        1 name: String, 2 password: String, 3 options: Option<UserAddOptions>, 4 hashed_password "hashedPassword": String,
    }
    /// Changes a password.
    AuthUserChangePasswordRequest { 1 name: String, 2 password: String, 3 hashed_password "hashedPassword": String }
    /// Names a user, or a new role.
    Name { 1 name: String }
    /// Names a role.
    RoleName { 1 role: String }
    /// Grants a role to a user.
    AuthUserGrantRoleRequest { 1 user: String, 2 role: String }
    /// Revokes a role from a user.
    AuthUserRevokeRoleRequest { 1 name: String, 2 role: String }
    /// Grants a permission to a role.
    AuthRoleGrantPermissionRequest { 1 name: String, 2 perm: Option<Permission> }
    /// Revokes a permission from a role.
    AuthRoleRevokePermissionRequest { 1 role: String, 2 key: Bytes, 3 range_end: Bytes }
    /// All roles, or those of a user.
    RolesResponse { 1 header: Option<ResponseHeader>, 2 roles: Vec<String> }
    /// All users.
    UsersResponse { 1 header: Option<ResponseHeader>, 2 users: Vec<String> }
    /// The permissions of a role.
    AuthRoleGetResponse { 1 header: Option<ResponseHeader>, 2 perm: Vec<Permission> }
}
