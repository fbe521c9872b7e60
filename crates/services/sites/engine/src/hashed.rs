//! Recognises the names into which a bundler has written a hash of the contents.
//!
//! A file that is taken for hashed stays in browsers for a year, and online for a week after its
//! removal, so [`is`] is strict. [`may_be`] only tells which names a new build may have changed.

const CODE: [&str; 5] = ["js", "mjs", "css", "wasm", "map"];
const MEDIA: [&str; 11] = [
    "avif", "gif", "ico", "jpeg", "jpg", "png", "svg", "ttf", "webp", "woff", "woff2",
];
/// Elsewhere, an image with such a name is more likely somebody's photo.
const BUNDLE_FOLDERS: [&str; 6] = ["assets", "static", "_app", "_astro", "_next", "_nuxt"];
/// Vite, Rollup and esbuild write this many characters of base64url or base32. Others write at
/// least as many hexadecimal digits.
const HASH_CHARS: usize = 8;

/// Whether a part of the name has the form of a hash.
pub fn may_be(path: &str) -> bool {
    hash_in(path).is_some()
}

/// Whether that part is also no word, date or serial number.
pub fn is(path: &str) -> bool {
    hash_in(path).is_some_and(|hash| {
        if is_hex(hash) {
            // `20240131b` is a date.
            let inner = hash.trim_end_matches(char::is_alphabetic);
            inner.contains(char::is_alphabetic)
        } else {
            !is_wordy(hash, MEDIA.iter().any(|it| path.ends_with(it)))
        }
    })
}

fn hash_in(path: &str) -> Option<&str> {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let (stem, ending) = name.rsplit_once('.')?;
    let is_bundled = || folder.split('/').any(|it| BUNDLE_FOLDERS.contains(&it));
    if !(CODE.contains(&ending) || MEDIA.contains(&ending) && is_bundled()) {
        return None;
    }
    stem.split(['.', '-']).find(|it| is_hex(it)).or_else(|| {
        let (before, hash) = stem.split_at_checked(stem.len().checked_sub(HASH_CHARS)?)?;
        // Nuxt and SvelteKit write nothing but the hash.
        let is_apart = before.ends_with(['.', '-']) || before.is_empty() && folder.starts_with('_');
        let is_base64 = |it: char| it.is_ascii_alphanumeric() || it == '-' || it == '_';
        (is_apart && hash.chars().all(is_base64) && hash.contains(char::is_uppercase))
            .then_some(hash)
    })
}

fn is_hex(text: &str) -> bool {
    text.len() >= HASH_CHARS
        && text
            .bytes()
            .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
}

/// People write `SemiBold`, `Banner01`, `IMG_1234` or `RGB-blue`. Chance seldom does. They name
/// more images than scripts, so there a syllable is enough, as in `NYCnight`.
fn is_wordy(text: &str, is_media: bool) -> bool {
    let has_run = |len: usize, is_like: fn(&u8) -> bool| {
        let mut runs = text.as_bytes().windows(len);
        runs.any(|run| run.iter().all(is_like))
    };
    let capitals = text.matches(char::is_uppercase).count();
    has_run(4, u8::is_ascii_digit)
        || (is_media || capitals <= 2) && has_run(3, u8::is_ascii_lowercase)
        || text.split(['-', '_']).all(is_word)
}

/// Letters that have one case after the first, perhaps between numbers.
fn is_word(text: &str) -> bool {
    let mut rest = text.trim_matches(char::is_numeric).chars().skip(1);
    rest.clone().all(char::is_lowercase) || rest.all(char::is_uppercase)
}
