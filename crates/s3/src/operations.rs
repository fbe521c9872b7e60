//! The operations that are supported. `honoured` refuses all others.

use crate::{Failure, Result, check_bucket, listing, multipart, objects, path_of};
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

/// Operations that change the locker, that list its index, and that only check their bucket.
macro_rules! operations {
    (
        changes { $($change:ident($ci:ident) -> $co:ident = $changer:path;)* }
        lists { $($list:ident($li:ident) -> $lo:ident = $lister:path;)* }
        defaults { $($default:ident($di:ident) -> $do:ident;)* }
    ) => {
        #[async_trait::async_trait]
        impl S3 for Operations {
            $(async fn $change(&self, request: S3Request<dto::$ci>) -> Answer<dto::$co> {
                Ok(S3Response::new($changer(self.locker()?, request).await?))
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
                Ok(objects::head(&*self.locker()?, request)?)
            }
        }
    };
}

operations! {
    changes {
        create_bucket(CreateBucketInput) -> CreateBucketOutput = listing::create_bucket;
        delete_bucket(DeleteBucketInput) -> DeleteBucketOutput = listing::delete_bucket;
        put_object(PutObjectInput) -> PutObjectOutput = objects::put;
        copy_object(CopyObjectInput) -> CopyObjectOutput = objects::copy;
        delete_object(DeleteObjectInput) -> DeleteObjectOutput = objects::delete;
        delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput = objects::delete_many;
        create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput
            = multipart::begin;
        upload_part(UploadPartInput) -> UploadPartOutput = multipart::put;
        upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput = multipart::copy;
        complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput
            = multipart::complete;
        abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput
            = multipart::abort;
    }
    lists {
        list_buckets(ListBucketsInput) -> ListBucketsOutput = listing::buckets;
        list_objects(ListObjectsInput) -> ListObjectsOutput = listing::objects;
        list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output = listing::objects_v2;
        list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput
            = listing::versions;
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
