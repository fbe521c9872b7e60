//! Serves the files of the dashboard from the binary. They hold no data, so they need no token.

use axum::{Router, http::header, routing::get};

/// The page shows text from strangers. Even if it mistook some for markup, the browser would run no
/// script but ours, and load nothing from another host.
const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

/// The path, media type and text of each file that `npm run build` writes.
const FILES: [(&str, &str, &str); 5] = [
    (
        "/",
        "text/html",
        include_str!("../../../../dashboard/dist/index.html"),
    ),
    (
        "/dashboard.js",
        "text/javascript",
        include_str!("../../../../dashboard/dist/dashboard.js"),
    ),
    (
        "/dashboard.css",
        "text/css",
        include_str!("../../../../dashboard/dist/dashboard.css"),
    ),
    (
        "/icon.svg",
        "image/svg+xml",
        include_str!("../../../../dashboard/dist/icon.svg"),
    ),
    (
        "/licenses.txt",
        "text/plain",
        include_str!("../../../../dashboard/dist/licenses.txt"),
    ),
];

pub(super) fn router() -> Router {
    let mut router = Router::new();
    for (path, media_type, text) in FILES {
        let headers = [
            (header::CONTENT_TYPE, media_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
        ];
        router = router.route(path, get((headers, text)));
    }
    router
}
