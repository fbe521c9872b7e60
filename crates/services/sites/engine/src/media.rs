//! The media types of files, and their codings.

/// A way to compress a response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Coding {
    Brotli,
    Zstd,
    Gzip,
}

impl Coding {
    /// The best first.
    pub const ALL: [Self; 3] = [Self::Brotli, Self::Zstd, Self::Gzip];

    /// As in `Content-Encoding`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Brotli => "br",
            Self::Zstd => "zstd",
            Self::Gzip => "gzip",
        }
    }

    /// Where build tools put this form of a file.
    pub fn path_of(self, plain: &str) -> String {
        let ending = match self {
            Self::Brotli => ".br",
            Self::Zstd => ".zst",
            Self::Gzip => ".gz",
        };
        [plain, ending].concat()
    }
}

/// The type of a file, if its name tells it.
pub fn by_name(path: &str) -> Option<&'static str> {
    match path.trim_prefix(".well-known/") {
        "apple-app-site-association"
        | "matrix/client"
        | "matrix/server"
        | "nodeinfo"
        | "openid-configuration" => Some("application/json"),
        "webfinger" => Some("application/jrd+json"),
        _ => mime_guess::from_path(path).first_raw(),
    }
}

/// Tells text such as `LICENSE` from other bytes. A browser runs neither type.
pub fn by_content(bytes: &[u8]) -> &'static str {
    let start = &bytes[..bytes.len().min(1024)];
    // The last character may be cut.
    let is_utf8 = str::from_utf8(start)
        .err()
        .is_none_or(|it| it.error_len().is_none());
    let is_binary = |it: &u8| it.is_ascii_control() && !it.is_ascii_whitespace();
    if is_utf8 && !start.is_empty() && !start.iter().any(is_binary) {
        "text/plain"
    } else {
        "application/octet-stream"
    }
}

/// Whether files with such a name usually become smaller.
pub fn is_compressible(path: &str) -> bool {
    const ENDINGS: [&str; 8] = [
        "javascript",
        "json",
        "xml",
        "wasm",
        "ttf",
        "otf",
        "sfnt",
        "icon",
    ];
    by_name(path).is_some_and(|it| {
        it.starts_with("text/") || ENDINGS.iter().any(|ending| it.ends_with(ending))
    })
}
