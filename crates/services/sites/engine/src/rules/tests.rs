//! Rule files as people write them for other hosts. specs/guides/site-rules.md.

use super::{HEADERS, Place, REDIRECTS, Review, Rules, public_form};
use crate::hashed;

fn review(name: &str, text: impl AsRef<[u8]>) -> Review {
    let mut review = Review::new(["404.html", "docs/index.html", "in/pay.html"]);
    review.read(name, text.as_ref());
    review
}

#[test]
fn a_rule_that_restricts_access_stops_the_publication_and_names_the_file() {
    for (name, text) in [
        (HEADERS, "/in/*\n  Basic-Auth: ana:sesame"),
        (HEADERS, "\u{feff}/in/pay\r\n\tbasic-auth ana:sesame"),
        (HEADERS, "/in/* Basic-Auth: ana:sesame"),
        (REDIRECTS, "/\0i\0n\0/\0*\0 \0R\0o\0l\0e\0=\0a\0"),
        (REDIRECTS, "/in/* 200! Role=admin"),
        (REDIRECTS, "/in/* /in/:splat 200! Cookie=key"),
        (REDIRECTS, "/in/* /login 401!"),
        (REDIRECTS, "/in/pay /404.html 404!"),
        (REDIRECTS, "/in/* /404.html 451! Country=de"),
        ("in/netlify.toml", "conditions = {Role = ['admin']}"),
    ] {
        let refusal = review(name, text).refusal().expect(text);
        assert!(
            refusal.contains("in/pay.html") && !refusal.contains("sesame"),
            "{refusal}"
        );
    }
}

#[test]
fn a_rule_of_netlify_stops_it_only_if_it_may_protect_a_page() {
    for (rule, stops) in [
        ("[[redirects]]\nstatus = 403", true),
        ("[[headers]]\nvalues.X-Frame-Options = 'DENY'", true),
        ("[[edge_functions]]\nfunction = 'login'", true),
        ("[[redirects]]\nstatus = 301", false),
    ] {
        let refusal = review("netlify.toml", rule).refusal();
        assert_eq!(refusal.is_some(), stops, "{rule}");
    }
}

#[test]
fn any_file_for_another_servers_protection_stops_it_unread() {
    for (path, name) in [
        ("in/.htaccess", ".htaccess"),
        ("staticwebapp.config.json", "staticwebapp.config.json"),
        ("_worker.js/index.js", "_worker.js"),
        ("Web.config", "Web.config"),
    ] {
        let refusal = Review::new(["index.html", path]).refusal().expect(path);
        assert!(
            refusal.contains(path) && refusal.contains(&format!("--exclude {name}")),
            "{refusal}"
        );
    }
    assert_eq!(
        Review::new(["service_worker.js", "web.config.html"]).refusal(),
        None
    );
}

#[test]
fn a_protective_header_stops_the_publication_wherever_it_is_ignored() {
    for before in [
        "in/*".into(),
        "/*\n".repeat(4000),
        "#".repeat(300_000) + "\n/*",
    ] {
        let text = before + "\nX-Robots-Tag: noindex";
        assert!(review(HEADERS, text).refusal().is_some());
    }
    assert!(
        review(HEADERS, b"# \xe4\n/*\nBasic-Auth: a:b")
            .refusal()
            .is_some()
    );
}

#[test]
fn a_rule_that_exposes_nothing_does_not_stop_it() {
    for (name, text) in [
        (
            HEADERS,
            "/basic-auth/*\nSet-Cookie: a=b\nX-Frame-Options: DENY",
        ),
        (HEADERS, "https://:app.pages.dev/*\nX-Robots-Tag: noindex"),
        (REDIRECTS, "/* /404.html 404\n/404 /404.html 404!"),
        (REDIRECTS, "/wp-admin/* / 403!\n/gone / 410!"),
        (REDIRECTS, "/jobs role=:role /:role 301 # Role=admin"),
    ] {
        assert_eq!(review(name, text).refusal(), None);
    }
}

#[test]
fn blocks_combine_without_losing_a_protection() {
    for (name, [first, second], values, expected) in [
        (
            "x-robots-tag",
            ["/in/*", "/*"],
            ["noindex", "all"],
            "noindex, all",
        ),
        (
            "cache-control",
            ["/in/*", "/*"],
            ["no-store", "public"],
            "no-store",
        ),
        (
            "cache-control",
            ["/*.js", "/in/*"],
            ["private", "public"],
            "private",
        ),
        (
            "cache-control",
            ["/*", "/in/*"],
            ["no-store", "public"],
            "public",
        ),
        ("x-a", ["/*.js", "/in/*"], ["1", "2"], "2"),
        (
            "x-a",
            ["/in/:title", "/*"],
            [":title :b", "2"],
            "a%20b.js :b",
        ),
        ("link", ["/in*", "/out"], ["</:splat>", "2"], "</a%20b.js>"),
    ] {
        let text = format!(
            "{first}\n{name}: {}\n{second}\n{name}: {}",
            values[0], values[1]
        );
        let mut rules = Rules::default();
        rules.read(HEADERS, text.as_bytes());
        let found = rules
            .headers
            .find(Place::default(), &["in/a b.js"])
            .unwrap();
        assert_eq!(Vec::from_iter(found.headers.values()), [expected], "{text}");
    }
}

#[test]
fn a_redirect_in_a_circle_is_skipped_or_named() {
    let place = Place {
        has_tls: true,
        host: "a.org",
        path: "c++",
    };
    for target in ["/c++#top", "/:splat?a=1", "https://A.org/:splat"] {
        let mut rules = Rules::default();
        rules.read(REDIRECTS, format!("/* {target} 301!").as_bytes());
        assert!(rules.redirects.find(place, true).is_none(), "{target}");
    }
    for (text, notes) in [
        ("/guide /guide#top 301!", 1),
        ("/a /b\n/b /a", 2),
        ("/docs/ /docs 301!", 1),
        ("/* /en/:splat 301!", 1),
        ("/docs /docs/ 301!\n/* /docs", 0),
    ] {
        assert_eq!(review(REDIRECTS, text).notes.len(), notes, "{text}");
    }
}

#[test]
fn words_are_no_hash() {
    for end in [
        "RGB-blue.png",
        "USA-east.js",
        "EU-US-v2.svg",
        "NYCnight.jpg",
        "ORIGINAL.css",
    ] {
        assert!(!hashed::is(&format!("assets/a-{end}")), "{end}");
    }
    for end in ["BUKvEFiA.js", "D-x3_k9Q.css", "Cq7xT2mZ.png", "5XK2QZ7A.js"] {
        assert!(hashed::is(&format!("assets/a-{end}")), "{end}");
    }
}

#[test]
fn only_the_rules_that_edges_follow_are_published() {
    for (name, text, expected) in [
        (
            REDIRECTS,
            "# sesame\n/a  /b#top # sesame\n/api https://a.org/sesame 200",
            "/a /b#top",
        ),
        (
            HEADERS,
            "/sesame\nSet-Cookie: sesame\n/*\n X-A: 1\n ! X-B\nsesame\nX-C: sesame",
            "/*\nX-A: 1\n! X-B",
        ),
    ] {
        assert_eq!(public_form(name, text.as_bytes()), expected);
        assert_eq!(public_form(name, expected.as_bytes()), expected);
    }
}
