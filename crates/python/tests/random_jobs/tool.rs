//! The program of the random jobs. The same source is built for this machine and for WASI.

use std::collections::BTreeSet;
use std::io::{self, BufRead, Read, Write};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs, process};

const TAR_BLOCK_BYTES: usize = 512;

fn main() -> io::Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let mut input = io::stdin().lock();
    let mut out = io::stdout().lock();
    match args[..] {
        ["copy"] => io::copy(&mut input, &mut out).map(drop),
        ["digest", ref words @ ..] => writeln!(out, "{} {}", digest(input)?, words.join("|")),
        ["tree", path] => list_tree(Path::new(path), "", &mut out),
        ["untar"] => list_archive(input, &mut out),
        // The tasks take the sizes in turn.
        ["print", index, ref sizes @ ..] => {
            let size = sizes[number(index) % sizes.len()];
            out.write_all(&text(number(index), number(size)))
        }
        ["write", index, files, size] => {
            fs::create_dir("more")?;
            for file in 0..number(files) {
                let path = format!("{}{file}.txt", ["", "more/"][file % 2]);
                fs::write(path, text(number(index) + file, number(size)))?;
            }
            writeln!(out, "{files}")
        }
        ["work", action, path, result] => fs::write(result, work(action, path, result)?),
        ["clock"] => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            writeln!(out, "{}", now.expect("it is after 1970").as_nanos())
        }
        ["fail", index, bad] if index == bad => {
            eprintln!("cannot digest this");
            process::exit(1)
        }
        ["fail", index, _] => writeln!(out, "{index}"),
        ["distinct"] => {
            let lines: BTreeSet<String> = input.lines().collect::<io::Result<_>>()?;
            writeln!(out, "{}", lines.len())
        }
        // The only merge here that may read its own output.
        ["sum"] => {
            let mut sum = 0_u64;
            for line in input.lines() {
                let first = line?.split(' ').next().and_then(|word| word.parse().ok());
                sum = sum.wrapping_add(first.unwrap_or(0));
            }
            writeln!(out, "{sum}")
        }
        _ => panic!("unknown arguments: {args:?}"),
    }
}

fn number(text: &str) -> usize {
    text.parse().expect("a number")
}

/// The length of a stream, and its FNV-1a hash.
fn digest(stream: impl BufRead) -> io::Result<String> {
    let mut len = 0_u64;
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in stream.bytes() {
        len += 1;
        hash = (hash ^ u64::from(byte?)).wrapping_mul(0x0100_0000_01b3);
    }
    Ok(format!("{len} {hash:016x}"))
}

/// Exactly `size` bytes of lines, each of which has its own number.
fn text(seed: usize, size: usize) -> Vec<u8> {
    let mut text = Vec::with_capacity(size + 100);
    while text.len() < size {
        text.extend(format!("{} of task {seed}", text.len() + seed).bytes());
        text.extend(b" in a line that is long enough to be cheap\n");
    }
    text.truncate(size);
    if let Some(last) = text.last_mut() {
        *last = b'\n';
    }
    text
}

fn list_tree(path: &Path, name: &str, out: &mut impl Write) -> io::Result<()> {
    if !path.is_dir() {
        return writeln!(out, "{} {name}", digest(&fs::read(path)?[..])?);
    }
    let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name()));
    for entry in entries.collect::<io::Result<BTreeSet<_>>>()? {
        let name = format!("{name}/{}", entry.display());
        list_tree(&path.join(entry), &name, out)?;
    }
    Ok(())
}

/// Does something with a path of the working folder. Most actions go on if it is absent, as real
/// programs do. Returns the text for the file `result`.
fn work(action: &str, path: &str, result: &str) -> io::Result<Vec<u8>> {
    let mut said = Vec::new();
    match action {
        "list" if Path::new(path).exists() => list_tree(Path::new(path), "", &mut said)?,
        "list" => {}
        "search" => {
            let candidates = [format!("{path}.local"), path.into()];
            let found = candidates.iter().find_map(|path| fs::read(path).ok());
            said = found.unwrap_or_else(|| b"the defaults".into());
        }
        "resolve" => {
            let (folder, name) = path.rsplit_once('/').expect("a path with a folder");
            let length = fs::metadata(format!("./{folder}/../{folder}//{name}")).map(|it| it.len());
            writeln!(said, "{:?}", length.ok())?;
        }
        "append" => {
            let mut log = fs::File::options().create(true).append(true).open(result)?;
            writeln!(log, "{path}")?;
            said = fs::read(result)?;
        }
        "rename" => {
            let draft = format!("{result}.part");
            fs::write(&draft, fs::read(path).unwrap_or_default())?;
            fs::rename(draft, result)?;
            said = fs::read(result)?;
        }
        "move" if fs::rename(path, result).is_ok() => said = fs::read(result)?,
        "move" => {}
        _ => panic!("unknown action: {action}"),
    }
    Ok(said)
}

fn list_archive(mut archive: impl BufRead, out: &mut impl Write) -> io::Result<()> {
    let mut header = [0; TAR_BLOCK_BYTES];
    loop {
        archive.read_exact(&mut header)?;
        if header[0] == 0 {
            return Ok(());
        }
        let name = String::from_utf8_lossy(&header[..100]);
        let size = String::from_utf8_lossy(&header[124..135]);
        let size = usize::from_str_radix(&size, 8).expect("an octal size");
        let mut blocks = vec![0; size.next_multiple_of(TAR_BLOCK_BYTES)];
        archive.read_exact(&mut blocks)?;
        let name = name.trim_end_matches('\0');
        writeln!(out, "{} {name}", digest(&blocks[..size])?)?;
    }
}
