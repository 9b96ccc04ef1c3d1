//! Serves the web UI. Its files are public, and a link from another site may lead to them.

use axum::extract::Request;
use axum::http::{Method, header};
use axum::response::{IntoResponse as _, Response};

/// Users' images are shown from `data:` URLs, which have no origin. The hash is that of an empty style element, to which
/// Plotly adds its rules by script.
const POLICY: &str = "default-src 'none'; script-src 'self'; img-src 'self' data:; connect-src 'self'; \
    style-src 'self' 'sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU='; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The response, if the request is for a file of the UI.
pub(crate) fn answer(request: &Request) -> Option<Response> {
    let file = web::find(request.uri().path())
        .filter(|_| request.method() == Method::GET || request.method() == Method::HEAD)?;
    let headers = [
        (header::CONTENT_TYPE, file.media_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "same-origin"),
        (header::VARY, "Accept-Encoding"),
        (
            header::CACHE_CONTROL,
            if file.is_immutable {
                "max-age=31536000, immutable"
            } else {
                "no-store"
            },
        ),
    ];
    let encodings = request.headers().get(header::ACCEPT_ENCODING);
    Some(
        match encodings.is_some_and(|value| value.to_str().is_ok_and(|text| text.contains("gzip")))
        {
            true => (headers, [(header::CONTENT_ENCODING, "gzip")], file.gzipped).into_response(),
            false => (headers, file.plain()).into_response(),
        },
    )
}
