use super::ResponseHeader;
use crate::field::{enumerations, messages};
use bytes::Bytes;

enumerations! {
    /// The things that a permission allows.
    PermissionType { 0 READ, 1 WRITE, 2 READWRITE }
}

messages! {
    /// Allows something for a range of keys.
    Permission { 1 perm_type "permType": PermissionType, 2 key: Bytes, 3 range_end: Bytes }
    /// Tells whether clients must log in.
    AuthStatusResponse { 1 header: Option<ResponseHeader>, 2 enabled: bool, 3 auth_revision "authRevision": u64 }
    /// Logs in.
    Credentials { 1 name: String, 2 password: String }
    /// The token that later calls carry in the header `token`.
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
    /// Gives a user a role.
    AuthUserGrantRoleRequest { 1 user: String, 2 role: String }
    /// Takes a role from a user.
    AuthUserRevokeRoleRequest { 1 name: String, 2 role: String }
    /// Gives a role a permission.
    AuthRoleGrantPermissionRequest { 1 name: String, 2 perm: Option<Permission> }
    /// Takes a permission from a role.
    AuthRoleRevokePermissionRequest { 1 role: String, 2 key: Bytes, 3 range_end: Bytes }
    /// All roles, or those of a user.
    RolesResponse { 1 header: Option<ResponseHeader>, 2 roles: Vec<String> }
    /// All users.
    UsersResponse { 1 header: Option<ResponseHeader>, 2 users: Vec<String> }
    /// The permissions of a role.
    AuthRoleGetResponse { 1 header: Option<ResponseHeader>, 2 perm: Vec<Permission> }
}
