//! The operations that are supported. `honoured` refuses all others.

use crate::{
    Failure, Result, check_bucket,
    confirmation::{self, confirmed},
    listing, multipart, objects, path_of,
};
use pocketmesh_storage::{Index, Locker, Storage};
use s3s::{S3, S3Error, S3Request, S3Response, S3Result, dto};
use std::sync::Arc;

/// Implements S3 on the own locker.
pub struct Operations(pub Arc<Storage>);

impl From<Failure> for S3Error {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

impl Operations {
    fn locker(&self) -> Result<Arc<Locker>> {
        Ok(self.0.locker()?)
    }

    fn view<T>(&self, look: impl FnOnce(&Index) -> Result<T>) -> Result<T> {
        self.locker()?.view(look)?
    }
}

type Answer<T> = S3Result<S3Response<T>>;

/// | group | its operations | their answers wait for the keepers of |
/// | --- | --- | --- |
/// | `changes` | change the locker | the bucket, or the key if one is named |
/// | `uploads` | change an upload in parts | its object, once that is complete |
/// | `listings` | list objects | the prefix |
/// | `lists`, `defaults` | read the index, or only check their bucket | nothing |
macro_rules! operations {
    (
        changes { $($change:ident($ci:ident $(, $key:ident)?) -> $co:ident = $changer:path;)* }
        uploads { $($upload:ident($ui:ident) -> $uo:ident = $uploader:path;)* }
        listings { $($listing:ident($gi:ident) -> $go:ident = $pager:path;)* }
        lists { $($list:ident($li:ident) -> $lo:ident = $lister:path;)* }
        defaults { $($default:ident($di:ident) -> $do:ident;)* }
    ) => {
        #[async_trait::async_trait]
        impl S3 for Operations {
            $(async fn $change(&self, request: S3Request<dto::$ci>) -> Answer<dto::$co> {
                let start = format!("{}/", request.input.bucket) $(+ &request.input.$key)?;
                let change = $changer(self.locker()?, request);
                Ok(S3Response::new(confirmed(self.locker()?, start, change).await?))
            })*

            $(async fn $upload(&self, request: S3Request<dto::$ui>) -> Answer<dto::$uo> {
                Ok(S3Response::new($uploader(self.locker()?, request).await?))
            })*

            $(async fn $listing(&self, request: S3Request<dto::$gi>) -> Answer<dto::$go> {
                let prefix = request.input.prefix.as_deref().unwrap_or_default();
                let start = format!("{}/{prefix}", request.input.bucket);
                let page = async move { self.view(|index| $pager(index, request.input)) };
                Ok(S3Response::new(confirmed(self.locker()?, start, page).await?))
            })*

            $(async fn $list(&self, request: S3Request<dto::$li>) -> Answer<dto::$lo> {
                Ok(S3Response::new(self.view(|index| $lister(index, request.input))?))
            })*

            $(async fn $default(&self, request: S3Request<dto::$di>) -> Answer<dto::$do> {
                self.view(|index| check_bucket(index, &path_of(&request.input.bucket, "")?))?;
                Ok(S3Response::new(Default::default()))
            })*

            async fn get_object(
                &self,
                request: S3Request<dto::GetObjectInput>,
            ) -> Answer<dto::GetObjectOutput> {
                Ok(objects::get(self.locker()?, request).await?)
            }

            async fn head_object(
                &self,
                request: S3Request<dto::HeadObjectInput>,
            ) -> Answer<dto::HeadObjectOutput> {
                let path = format!("{}/{}", request.input.bucket, request.input.key);
                let head = async move { objects::head(&*self.locker()?, request) };
                Ok(confirmed(self.locker()?, path, head).await?)
            }
        }
    };
}

operations! {
    changes {
        create_bucket(CreateBucketInput) -> CreateBucketOutput = listing::create_bucket;
        delete_bucket(DeleteBucketInput) -> DeleteBucketOutput = listing::delete_bucket;
        put_object(PutObjectInput, key) -> PutObjectOutput = objects::put;
        copy_object(CopyObjectInput, key) -> CopyObjectOutput = objects::copy;
        delete_object(DeleteObjectInput, key) -> DeleteObjectOutput = objects::delete;
        delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput = objects::delete_many;
    }
    uploads {
        create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput
            = multipart::begin;
        upload_part(UploadPartInput) -> UploadPartOutput = multipart::put;
        upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput = multipart::copy;
        complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput
            = confirmation::complete;
        abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput
            = multipart::abort;
    }
    listings {
        list_objects(ListObjectsInput) -> ListObjectsOutput = listing::objects;
        list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output = listing::objects_v2;
        list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput
            = listing::versions;
    }
    lists {
        list_buckets(ListBucketsInput) -> ListBucketsOutput = listing::buckets;
        get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput = objects::tags;
        list_parts(ListPartsInput) -> ListPartsOutput = multipart::parts;
        list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput
            = multipart::uploads;
    }
    defaults {
        head_bucket(HeadBucketInput) -> HeadBucketOutput;
        get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput;
        get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput;
    }
}
