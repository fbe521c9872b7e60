//! The rows of tables as people save them. The scanner alone must agree with the reader.

use pocketmesh_inputs::table::{Ambiguity, Error, Reader, Scanner, StringRecord};

/// The header and the rows, with `/` between cells.
fn read(text: &str) -> Result<Vec<String>, Error> {
    let joined = |cells: &StringRecord| Vec::from_iter(cells).join("/");
    let mut table = Reader::new(text.as_bytes())?;
    let mut rows = vec![joined(table.header())];
    while let Some((_, cells)) = table.next_row()? {
        rows.push(joined(cells));
    }
    Ok(rows)
}

/// The number of rows, with the header.
fn scan(text: &str) -> Result<usize, Ambiguity> {
    let mut scanner = Scanner::new(true);
    let mut rows = 0;
    for (line, piece) in (1..).zip(text.split_inclusive('\n')) {
        if !scanner.skips(piece.as_bytes()) {
            rows += usize::from(scanner.read(piece.as_bytes(), line)?);
        }
    }
    scanner.finish().map(|()| rows)
}

#[test]
fn every_form_gives_the_rows_of_the_clean_table() {
    for form in [
        "id,note\n1,\"a,b\"\n,c\n",
        "id;note\n1;a,b\n;c\n",
        "id\tnote\n\t\n1\ta,b\n\tc\n\t\n",
        "sep=:\nid:note\n1:a,b\n:\n:c\n",
        "\n;;\nid;note\n\n;\n1;a,b\n ; \n;c\n;;;\n",
        "\"id\",\"note\"\n\"1\",\"a,b\"\n\"\",\"\"\n\"\",\"c\"\n",
        "id, note\n1, \"a,b\"\n, \n, c\n",
    ] {
        assert_eq!(read(form).expect(form), ["id/note", "1/a,b", "/c"]);
        assert_eq!(scan(form), Ok(3), "{form}");
    }
}

#[test]
fn separators_within_a_cell_are_no_empty_row() {
    for (table, row) in [
        ("a;b\n1;\"x\n;\n\ny\"\n", "1/x\n;\n\ny"),
        ("sign\n,\n", ","),
    ] {
        assert_eq!(read(table).expect(table)[1..], [row]);
        assert_eq!(scan(table), Ok(2), "{table}");
    }
}

#[test]
fn a_title_is_never_the_header() {
    for (head, header) in [
        ("Sales\nid,sum\n", 2),
        ("Sales 2026,\nid,sum\n", 2),
        ("\"Sales, north\",\n,\nid,sum\n", 3),
        ("Sales; north\nid,sum\n", 2),
        ("# Sales\n# by day\n\nid,sum\n", 4),
        ("Sales\nid,2026\n", 2),
        ("Sales, 2026\n\nid,sum\n", 3),
        ("Sales,,2026-01-05\nid,sum,note\n", 2),
        ("Sales, north, 2026\nid,sum\n", 2),
    ] {
        for rows in [1, 100] {
            let table = head.to_owned() + &"1,2\n".repeat(rows);
            let title = Ambiguity::Title { line: 1, header };
            assert_refused(&table, title);
        }
    }
}

#[track_caller]
fn assert_refused(table: &str, why: Ambiguity) {
    assert_eq!(scan(table), Err(why), "{table}");
    assert!(matches!(read(table), Err(Error::Ambiguous(found)) if found == why));
}

#[test]
fn a_second_row_of_names_above_numbers_is_no_data() {
    for (head, row) in [
        ("Sales\namount\n", "12\n"),
        ("Sales 2026\namount\n", "1,5\n"),
        ("Sales,north\ntown,sum\n", "Graz,2\nLyon,NA\n"),
        ("Sales;2026\nday;note\n", "2026-01-05;fine\n"),
        ("town\tweight\n\tkg\n", "Graz\t-1.5e3\n"),
        ("town,rate,price\n,-,$\n", "Graz,0.5,2\n"),
    ] {
        for rows in [3, 100] {
            let why = Ambiguity::TwoHeaders {
                first: 1,
                second: 2,
            };
            assert_refused(&(head.to_owned() + &row.repeat(rows)), why);
        }
    }
}

#[test]
fn a_row_of_totals_is_no_data() {
    for end in [
        "Total,,123\n",
        "\n,\"TOTAL:\",\"€1,230.50\"\n,,\n",
        "Summe,-,123\nSource: our books,,\n",
    ] {
        for rows in [1, 100] {
            let table = "id,town,sum\n".to_owned() + &"1,Graz,2\n".repeat(rows) + end;
            let line = 2 + rows as u64 + u64::from(end.starts_with('\n'));
            assert_refused(&table, Ambiguity::Totals { line });
        }
    }
}

#[test]
fn totals_need_no_known_label() {
    for (rows, end) in [
        ("Graz,1\nLyon,2\n", ",\"€3.00\"\n"),
        ("Graz,1\nLyon,2\nBern,3\nRiga,4\n", "Yhteensä,10\n"),
        ("0.1,5\n0.2,0\n0.3,0\n0.7,1\n", "1.3,6\n"),
        ("1,\"0,5\"\n2,\"1,5\"\n3,1\n4,1\n", "all,4\nSource: we,\n"),
    ] {
        let line = 2 + rows.lines().count() as u64;
        assert_refused(&format!("a,b\n{rows}{end}"), Ambiguity::Totals { line });
    }
}

#[test]
fn data_may_resemble_a_header_or_totals() {
    for table in [
        "town,sum\nGraz,N/A\nLyon,1\nBern,2\nRiga,3\n",
        "town,sum\nGraz,\nLyon,1\nBern,2\nRiga,3\n",
        "id,dose\n1,control\n2,10\n3,20\n4,30\n",
        "file\ncover.png\n1.png\n2.png\n3.png\n",
        "sample,note\nliver,fine\nlung,17\nskin,0.5\n",
        "Total,2026\nGraz,1\n",
        "sex,count\nTotal,3\nf,1\nm,2\n",
        "film,year\nAlien,1979\nTotal Recall,1990\n",
        "firm,country,staff\nShell,UK,9\nTotal,France,10\n",
        "operation,size\nmean,10\nsum,10\n",
        "word\npart\ntotal\n",
        "seed\n0\n1\n2\n3\n6\n",
        "id,size\n1,1\n2,2\n3,3\n4,4\n5,10\n",
        "shift\n-2\n-1\n1\n2\n0\n",
        "group,size\na,1\n,2\nb,3\n,4\n",
    ] {
        let rows = table.lines().count();
        assert_eq!(read(table).expect(table).len(), rows);
        assert_eq!(scan(table), Ok(rows), "{table}");
    }
}

#[test]
fn an_unusual_header_is_no_title() {
    for table in [
        "price\n1,5\n2,25\n",
        ",value\na,1\nb,2\n",
        "a,b,,\n1,2,,\n3,4,,\n",
        "country,2026\nFrance,NA\nSpain,3\n",
        "note\n\"a, b\nc, d\"\n\"e, f\"\n",
        "sep=;\nnote\nHello, you\nBye, you\n",
    ] {
        assert_eq!(read(table).expect(table).len(), 3);
        assert_eq!(scan(table), Ok(3), "{table}");
    }
    assert_eq!(scan("before\tafter\ngene1\t2\t3\ngene2\t4\t5\n"), Ok(3));
}

#[test]
fn a_broken_quote_never_joins_or_cuts_rows() {
    for table in [
        "a,b\n1,\"x\n2,y\n",
        "a\tb\n1\t\"x\n2\tsay \"y\" z\n",
        "a, b\n1, \"x\n2, y\"\n",
    ] {
        assert!(matches!(read(table), Err(Error::Ambiguous(_))), "{table}");
        scan(table).expect_err(table);
    }
    let inches = "a,b\n1,5\" disk\n2,3\" disk\n";
    assert_eq!(
        read(inches).expect("rows")[1..],
        ["1/5\" disk", "2/3\" disk"]
    );
}
