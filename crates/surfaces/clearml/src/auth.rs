//! Clients log in with a key and a secret, and then send the JWT that they got. The secret is a muster token.
//!
//! The JWT only carries that token, which every request checks again. It therefore needs no signature, works on every node,
//! and ends when the token is revoked.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

/// Datasets and single values need at least 2.20.
const API_VERSION: &str = "2.34";

/// The muster token in an `Authorization` header: a bearer token, the password of basic authentication, or the JWT.
#[must_use]
pub fn token_of(authorization: &str) -> Option<String> {
    // Why a header is malformed does not matter: it holds no token.
    let (scheme, value) = authorization.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("basic") {
        let pair = String::from_utf8(BASE64_STANDARD.decode(value.trim()).ok()?).ok()?;
        return Some(pair.split_once(':')?.1.to_owned());
    }
    if !value.starts_with("eyJ") {
        return Some(value.trim().to_owned());
    }
    let claims: Value = serde_json::from_slice(
        &BASE64_URL_SAFE_NO_PAD
            .decode(value.split('.').nth(1)?)
            .ok()?,
    )
    .ok()?;
    claims["muster_token"].as_str().map(str::to_owned)
}

/// The answer to `auth.login`.
#[must_use]
pub fn login(user: &str, token: &str) -> Value {
    let claims = json!({
        "api_version": API_VERSION,
        "server_version": "2.0.0",
        "feature_set": "basic",
        "identity": {"user": user, "user_name": user},
        "muster_token": token,
    });
    let parts = [
        json!({"alg": "HS256", "typ": "JWT"}).to_string(),
        claims.to_string(),
        "unsigned".to_owned(),
    ];
    json!({"token": parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".")})
}
