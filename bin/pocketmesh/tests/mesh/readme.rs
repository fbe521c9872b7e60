//! README's blocks for one device, the tutorial, the mesh by hand, and the first blocks of the
//! guides to programs and models, each pasted as one piece into a fresh shell.

use crate::cli::scripts::place_with_python;
use crate::lone::{Detached, LoneDaemon};
use crate::process::TESTNET_READY;
use crate::program::shared_cache;
use crate::rig::{Killed, Testnet, assert_succeeded, own_port};
use std::{
    path::Path,
    process::{Command, Stdio},
};

const README: &str = include_str!("../../../../README.md");
const TUTORIAL: &str = include_str!("../../../../specs/guides/tutorial.md");
const MESH: &str = include_str!("../../../../specs/guides/mesh.md");
const PROGRAMS: &str = include_str!("../../../../specs/guides/programs.md");
const MODELS: &str = include_str!("../../../../specs/guides/models.md");

fn blocks(page: &str) -> Vec<&str> {
    page.split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next())
        .collect()
}

/// A shell in a folder without a checkout, which finds our binary.
fn shell(block: &str, work: &Path) -> Command {
    let binary = Path::new(env!("CARGO_BIN_EXE_pocketmesh"));
    let path = std::env::join_paths([
        binary.parent().expect("a folder"),
        Path::new("/usr/local/bin"),
        Path::new("/usr/bin"),
        Path::new("/bin"),
    ]);
    let mut shell = Command::new("bash");
    shell
        .args(["-e", "-c", block])
        .env_clear()
        .env("PATH", path.expect("no folder has a colon in its name"))
        .env("HOME", work)
        .env("XDG_CACHE_HOME", shared_cache())
        .current_dir(work)
        .stdin(Stdio::null());
    shell
}

#[test]
fn the_first_commands_of_the_readme_run_here_or_in_ci() {
    let ci = include_str!("../../../../.ci/run");
    for line in blocks(README)[0].lines() {
        let command = line.split('#').next().unwrap_or_default().trim();
        // These compile everything. `.ci/run --all` runs them itself, with options of its own
        // between the words.
        let mut steps = ci
            .lines()
            .filter(|step| step.trim_start().starts_with("step "));
        let is_run = steps.any(|step| command.split(' ').all(|word| step.contains(word)));
        assert!(is_run, "CI does not run `{command}`");
    }
}

#[test]
fn the_examples_of_the_readme_need_only_the_binary() {
    let _turn = Testnet::turn();
    let folder = tempfile::tempdir().expect("a folder");
    let _daemon = Detached(folder.path().join(".local/share/pocketmesh"));
    // `dist/check-install` tries the ways to install, and the lab's `test_testnet.py` the rest.
    let (_, alone) = README
        .split_once("## Run your own work")
        .expect("a section");
    let mut examples = blocks(alone);
    examples.retain(|block| block.starts_with("pocketmesh "));
    let output = shell(&examples.concat(), folder.path())
        .output()
        .expect("bash");
    assert_succeeded(&output);
    assert!(output.stdout.ends_with(b" 8751 mealpar\n"), "{output:?}");
}

#[test]
fn the_script_of_the_guide_to_programs_runs() {
    let place = place_with_python();
    let _daemon = LoneDaemon::start(&place);
    let (_, section) = PROGRAMS.split_once("## Python scripts").expect("a section");
    let mut shell = shell(blocks(section)[0], &place.path(""));
    let output = shell
        .env("POCKETMESH_HOME", place.home())
        .output()
        .expect("bash");
    assert!(output.stdout.ends_with(b"\n9\n10\n"), "{output:?}");
}

#[test]
fn the_guide_to_programs_sweeps_a_table_and_converts_pictures_into_one_folder() {
    let toolchain = Path::new(env!("CARGO")).parent().expect("a folder");
    if !toolchain.join("../lib/rustlib/wasm32-wasip1").exists() {
        return crate::skip::because("needs `rustup target add wasm32-wasip1`");
    }
    let place = place_with_python();
    let _daemon = LoneDaemon::start(&place);
    for number in 0..12 {
        let picture = [b"P6 2 1 255\n".as_slice(), &[0, number, 0, 9, 9, 9]].concat();
        place.file(&format!("photos/pic {number}.ppm"), picture);
    }
    let (_, section) = (PROGRAMS.split_once("## A task runs in your folder")).expect("a section");
    for block in &blocks(section)[..2] {
        let block = format!("PATH=$PATH:'{}'\n{block}", toolchain.display());
        let mut shell = shell(&block, &place.path(""));
        let output = shell.env("POCKETMESH_HOME", place.home()).output();
        let output = output.expect("bash");
        assert!(output.status.success(), "{block}\n{output:?}");
    }
    let read = |path: &str| std::fs::read(place.path(path)).expect("a returned file");
    assert_eq!(read("results/slow.txt"), b"1105\n");
    assert_eq!(read("results/fast.txt"), b"6192\n");
    for number in 0..12 {
        let grey = [b"P5 2 1 255\n".as_slice(), &[number, 9]].concat();
        assert_eq!(read(&format!("grey/pic {number}.pgm")), grey);
    }
}

#[test]
fn the_mesh_by_hand_runs_jobs_and_a_chat() {
    // These daemons have the default settings: they would find others of the kind by mDNS, and they
    // work only with processor time that nobody else wants.
    let _alone = Testnet::alone();
    let folder = tempfile::tempdir().expect("a folder");
    let work = folder.path();

    // Three peers on one machine, and no data folder of the user's is touched.
    let mesh = work.join("mesh").display().to_string();
    let port = own_port().to_string();
    let blocks: Vec<String> = blocks(MESH)
        .into_iter()
        .chain([blocks(PROGRAMS)[0], blocks(MODELS)[0]])
        .map(|block| block.replace("/tmp/mesh", &mesh).replace("21001", &port))
        .collect();
    let [daemons @ .., job, exec, chat] = &blocks[..] else {
        panic!("the guides have {} blocks", blocks.len());
    };

    let daemons: Vec<_> = daemons
        .iter()
        .map(|block| Testnet::started(shell(block, work)))
        .collect();
    assert_eq!(daemons.len(), 3);

    for block in [job, exec] {
        let output = shell(block, work).output().expect("bash");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{block}\n{errors}");
        assert!(!output.stdout.is_empty(), "{block}\nprinted nothing");
    }

    // The hub may need this machine's proxies and certificates.
    let inherited = std::env::vars().filter(|(name, _)| {
        let name = name.to_uppercase();
        ["HF_", "SSL_", "CURL_"]
            .iter()
            .any(|start| name.starts_with(start))
            || name.ends_with("_PROXY")
    });
    let output = shell(chat, work).envs(inherited).output().expect("bash");
    let errors = String::from_utf8_lossy(&output.stderr);
    if errors.contains("cannot download") && !hub_has_model_of(chat) {
        crate::skip::because("needs a way to Hugging Face");
    } else {
        let answer = String::from_utf8_lossy(&output.stdout);
        assert!(answer.contains("Paris"), "{answer}\n{errors}");
        assert!(errors.contains("computed by"), "{errors}");
    }
}

/// Asks with curl, so that a fault of our own downloader is no reason to skip.
fn hub_has_model_of(block: &str) -> bool {
    let mut words = block.split_whitespace();
    let model = words.find(|&word| word == "--from-hub").and(words.next());
    let model = model.expect("the block names a model");
    let hub = std::env::var("HF_ENDPOINT").unwrap_or_else(|_| "https://huggingface.co".into());
    let asked = Command::new("curl")
        .args(["--fail", "--location", "--head", "--max-time", "60"])
        .arg(format!("{hub}/{model}/resolve/main/model.safetensors"))
        .output();
    asked.is_ok_and(|asked| asked.status.success())
}

#[test]
fn the_tutorial_ends_as_it_says() {
    let _turn = Testnet::turn();
    let folder = tempfile::tempdir().expect("a folder");
    let work = folder.path();
    let page = TUTORIAL.replace("/tmp/tutorial", &work.join("mesh").display().to_string());
    let [testnet, steps @ .., program, job] = &blocks(&page)[..] else {
        panic!("the tutorial has too few blocks");
    };
    let _mesh = Killed::start(&mut shell(testnet, work), TESTNET_READY);

    let toolchain = Path::new(env!("CARGO")).parent().expect("a folder");
    let mut script = format!("PATH=$PATH:'{}'\n{}", toolchain.display(), steps.concat());
    let can_compile = toolchain.join("../lib/rustlib/wasm32-wasip1").exists();
    if can_compile {
        script.extend([*program, *job]);
    } else {
        crate::skip::because("needs `rustup target add wasm32-wasip1`");
    }
    let output = shell(&script, work).output().expect("bash");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(!can_compile || output.stdout.ends_with(b"524 steps from 837799\n"));
}
