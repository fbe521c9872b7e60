//! `storage s3`: the settings for clients, as lines for a shell.

use pocketmesh_cli::{
    context::Context,
    outcome::{Exit, Outcome},
    output,
    ui::report::report,
};
use pocketmesh_storage_api::storage::{CLOSE_S3, OPEN_S3, OpenS3, S3Settings};
use serde_json::json;

pub async fn run(context: &Context, port: Option<u16>, off: bool) -> Outcome {
    if off {
        context.client().call(CLOSE_S3, ()).await?;
        return report(context, json!({}), "S3 is off, and its keys are void");
    }
    let settings = context.client().call(OPEN_S3, &OpenS3 { port }).await?;
    if context.json {
        return output::json(&settings).map(|()| Exit::Complete);
    }
    let S3Settings {
        endpoint,
        access_key,
        secret_key,
    } = settings;
    output::text(format!(
        "# For a shell: eval \"$(pocketmesh storage s3)\"\n\
         \n\
         # boto3 and the AWS CLI, as in `aws s3 ls`\n\
         export AWS_ENDPOINT_URL_S3={endpoint}\n\
         export AWS_ACCESS_KEY_ID={access_key}\n\
         export AWS_SECRET_ACCESS_KEY={secret_key}\n\
         export AWS_DEFAULT_REGION=us-east-1\n\
         # restic, with the keys above, as in `restic init`\n\
         export RESTIC_REPOSITORY=s3:{endpoint}/restic\n\
         # rclone, as in `rclone sync ~/Photos mesh:photos`\n\
         export RCLONE_CONFIG_MESH_TYPE=s3\n\
         export RCLONE_CONFIG_MESH_PROVIDER=Other\n\
         export RCLONE_CONFIG_MESH_ENDPOINT={endpoint}\n\
         export RCLONE_CONFIG_MESH_ACCESS_KEY_ID={access_key}\n\
         export RCLONE_CONFIG_MESH_SECRET_ACCESS_KEY={secret_key}\n"
    ))?;
    Ok(Exit::Complete)
}
