//! The headers that keep sites apart. They are set last, so no `_headers` can weaken them.

use hyper::{
    HeaderMap,
    header::{self, HeaderName, HeaderValue},
};

/// Without `allow-same-origin`, each page has an origin of its own, and no storage.
const SANDBOX: HeaderValue = HeaderValue::from_static(
    "sandbox allow-scripts allow-forms allow-modals \
     allow-downloads allow-popups allow-popups-to-escape-sandbox",
);
const ANYBODY: HeaderValue = HeaderValue::from_static("*");
const NO_SNIFFING: HeaderValue = HeaderValue::from_static("nosniff");
/// It stops neighbours from joining their origins with `document.domain`.
const OWN_CLUSTER: HeaderName = HeaderName::from_static("origin-agent-cluster");
const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
const OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");
const WORKER_SCOPE: HeaderName = HeaderName::from_static("service-worker-allowed");

pub fn impose(headers: &mut HeaderMap, has_own_origin: bool, is_public: bool) {
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, NO_SNIFFING);
    if has_own_origin {
        headers.insert(OWN_CLUSTER, const { HeaderValue::from_static("?1") });
    } else {
        // A browser enforces each of several policies.
        headers.append(header::CONTENT_SECURITY_POLICY, SANDBOX);
        headers.remove(WORKER_SCOPE);
        headers.remove(header::STRICT_TRANSPORT_SECURITY);
        // Browsers refuse a page that has both this and a sandbox.
        headers.remove(OPENER_POLICY);
        // To a page in the sandbox, even its own files are foreign.
        headers.remove(RESOURCE_POLICY);
        headers.remove(header::ACCESS_CONTROL_ALLOW_ORIGIN);
    }
    if is_public {
        headers
            .entry(header::ACCESS_CONTROL_ALLOW_ORIGIN)
            .or_insert(ANYBODY);
    } else {
        // Other pages are not to learn which sites the owner has opened.
        headers.remove(header::ACCESS_CONTROL_ALLOW_ORIGIN);
        headers.insert(RESOURCE_POLICY, HeaderValue::from_static("same-origin"));
    }
}
