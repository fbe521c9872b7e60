//! The forms of CBOR that the scan accepts and refuses. specs/protocol/wire.md §2.

use pocketmesh_wire::scan::{ScanError, scan};

#[test]
fn our_own_encodings_pass() {
    for good in [
        &[0x00][..],
        &[0x18, 24],
        &[0x43, 1, 2, 3],
        &[0x82, 0x01, 0xf6],
        &[0xa1, 0x61, b'a', 0x20],
    ] {
        assert_eq!(scan(good), Ok(()), "{good:x?}");
    }
}

#[test]
fn all_other_forms_are_refused() {
    let bad: [(&[u8], ScanError); 12] = [
        (&[], ScanError::Truncated),
        (&[0x18, 23], ScanError::NotMinimal),
        (&[0x19, 0, 255], ScanError::NotMinimal),
        (
            &[0x1b, 0, 0, 0, 0, 255, 255, 255, 255],
            ScanError::NotMinimal,
        ),
        (&[0x9f, 0xff], ScanError::Forbidden(0x9f)),
        (&[0xc0, 0x00], ScanError::Forbidden(0xc0)),
        (&[0xf9, 0, 0], ScanError::Forbidden(0xf9)),
        (&[0xf7], ScanError::Forbidden(0xf7)),
        (&[0x01, 0x01], ScanError::Trailing),
        (
            &[0x5b, 255, 255, 255, 255, 255, 255, 255, 255],
            ScanError::Truncated,
        ),
        (
            &[0xbb, 255, 255, 255, 255, 255, 255, 255, 255],
            ScanError::Truncated,
        ),
        (&[0x61, 0xff], ScanError::NotText),
    ];
    for (bytes, error) in bad {
        assert_eq!(scan(bytes), Err(error), "{bytes:x?}");
    }
    assert_eq!(scan(&[0x81; 64]), Err(ScanError::TooDeep));
}
