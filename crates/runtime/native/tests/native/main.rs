//! Runs real tasks, as a user other than root, in a network of the tests' own.

#![expect(
    clippy::unwrap_used,
    reason = "clippy does not know the tests of another harness"
)]

mod addresses;
mod attempts;
mod checkpoints;
mod confinement;
mod device;
mod limits;
mod mount;
mod packages;
mod sent;

use libtest_mimic::{Arguments, Trial};
use pocketmesh_native::{INIT_COMMAND, init_main, is_root};
use std::{
    env, fs,
    os::unix::fs::{PermissionsExt, chown},
    process::{Command, ExitCode},
};

const NOBODY: u32 = 65534;

macro_rules! trials {
    ($($test:path,)*) => {
        vec![$(Trial::test(stringify!($test), || {
            $test();
            Ok(())
        })),*]
    };
}

fn main() -> ExitCode {
    if env::args().nth(1).as_deref() == Some(INIT_COMMAND) {
        return init_main().unwrap();
    }
    let arguments = Arguments::from_args();
    if !arguments.list && env::var_os("NEIGHBOUR").is_none() {
        return run_isolated();
    }
    let trials = trials![
        addresses::the_lan_is_open_and_the_device_is_closed_in_every_form,
        addresses::an_unknown_or_forged_prefix_opens_nothing,
        attempts::a_task_that_ends_early_gets_sigterm_and_returns_what_it_has,
        attempts::output_is_known_while_a_task_runs,
        attempts::each_task_has_cards_of_its_own,
        checkpoints::a_task_that_saves_often_gets_whole_copies_and_continues,
        checkpoints::a_lost_checkpoint_returns_the_task_or_warns_its_owner,
        checkpoints::an_open_file_gets_a_warning_and_a_large_one_fails,
        confinement::each_forbidden_attempt_succeeds_only_unconfined,
        confinement::a_private_file_that_appears_while_a_task_runs_stays_hidden,
        confinement::a_task_has_what_its_loan_names,
        confinement::a_lent_folder_leaves_a_task_its_unix_sockets,
        confinement::a_task_finds_nothing_of_the_one_before_it,
        confinement::a_later_mount_is_never_writable,
        confinement::a_link_leads_only_to_the_folder_that_was_lent,
        confinement::the_daemon_survives_hostile_folders,
        confinement::private_and_missing_folders_are_not_lent,
        limits::a_task_that_takes_too_much_ends_with_the_reason,
        limits::a_missing_command_sends_the_task_elsewhere,
        limits::a_task_occupies_its_cores,
        limits::signals_reach_a_process_in_another_session,
        mount::a_task_sees_what_a_local_run_sees,
        mount::a_task_starts_while_the_device_mounts_a_disk,
        mount::only_what_a_task_reads_crosses_the_line_and_only_once,
        mount::tasks_that_share_a_mount_notice_nothing_of_each_other,
        mount::a_whole_cached_file_is_read_from_the_disk_while_it_is_the_owners,
        mount::named_files_and_software_travel_ahead_of_a_working_folder,
        mount::a_miss_fails_the_task_whatever_its_exit_code,
        mount::python_misses_what_it_lists_or_imports_and_nothing_else,
        mount::an_editable_install_names_the_folder_that_it_lacks,
        mount::a_change_returns_or_fails_the_task,
        mount::a_returned_file_that_was_not_sent_can_only_be_replaced,
        mount::a_failed_fetch_leaves_no_result_and_no_process,
        mount::a_failed_listing_leaves_no_result,
        mount::a_borrower_that_stops_in_mid_read_leaves_no_result_and_no_process,
        mount::a_resident_process_returns_the_files_of_each_task,
        mount::a_lender_gets_only_what_is_granted_and_only_during_its_lease,
        packages::a_package_is_read_only_and_never_has_the_network,
        packages::a_cache_is_dropped_only_after_an_interrupted_installation,
        packages::an_interpreter_is_dropped_only_after_an_interrupted_download,
        packages::a_requirement_names_only_a_package,
        sent::a_folder_arrives_whole_at_its_own_path,
        sent::bytecode_that_is_being_written_is_not_sent,
        sent::equal_files_stay_two,
        sent::a_relative_path_is_no_link_and_a_returned_one_is_a_copy,
        sent::a_second_job_sends_only_what_has_changed_and_lenders_share,
        sent::no_link_and_no_path_shows_a_file_of_the_lender,
        sent::no_file_keeps_its_set_user_id_bit,
        sent::a_borrower_reaches_no_other_borrowers_cache,
        sent::a_blob_is_served_only_through_its_list_and_by_its_owner_only_during_a_lease,
        sent::a_stopped_transfer_goes_on_where_it_was,
        sent::the_cache_stays_within_the_loan_and_the_disk,
        sent::a_changed_file_is_never_shown_as_the_old_one,
        sent::the_owners_device_neither_changes_nor_mixes_its_files,
        sent::returned_links_are_never_followed,
        sent::outputs_beyond_the_quota_fail_with_the_setting,
    ];
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// Starts this program again, from a new home that the other user can reach.
fn run_isolated() -> ExitCode {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    fs::set_permissions(home, fs::Permissions::from_mode(0o755)).unwrap();
    fs::copy(env::current_exe().unwrap(), home.join("tests")).unwrap();
    fs::write(home.join("isolate.sh"), include_str!("isolate.sh")).unwrap();
    let path = env::var_os("PATH").unwrap();
    let mut paths = env::split_paths(&path).map(|folder| folder.join("uv"));
    let uv = paths
        .find(|path| path.exists())
        .expect("these tests need `uv` on the PATH: run them with `just e2e native`");
    fs::copy(uv, home.join("uv")).unwrap();

    let mut command = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../.ci/with-fuse"
    ));
    command.arg("unshare");
    if !is_root() {
        command.args(["--map-current-user", "--keep-caps"]);
    }
    command.args("--net --pid --kill-child --mount-proc sh isolate.sh".split(' '));
    if is_root() {
        chown(home, Some(NOBODY), Some(NOBODY)).unwrap();
        command.args(format!("--reuid {NOBODY} --regid {NOBODY} --clear-groups").split(' '));
    }
    command
        .arg("./tests")
        .args(env::args_os().skip(1))
        .current_dir(home)
        .env_clear()
        .envs([("HOME", home), ("TMPDIR", home)])
        .env(
            "PATH",
            format!("{}/secret:/usr/bin:/usr/sbin:/bin:/sbin", home.display()),
        )
        .env(
            "UV_DEFAULT_INDEX",
            "http://lender:secret@10.9.0.2:8000/secret",
        )
        .env("UV_PYTHON_DOWNLOADS", "never");
    ExitCode::from(u8::from(!command.status().unwrap().success()))
}
