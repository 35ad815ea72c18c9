# The home bucket with the release, and the photos' bucket with its queue.

locals {
  # Names of buckets are unique over all accounts.
  bucket = "rebound-${var.cluster}-${substr(sha256("${local.account} ${local.cluster}"), 0, 8)}"

  makes_photos = local.has_servers && var.photos == null
  photos       = local.makes_photos ? { bucket = "${local.bucket}-photos", prefix = "visits/" } : var.photos
  queue        = local.makes_photos ? { name = "${local.name}-photos", region = local.home } : var.queue
  has_queue    = local.makes_photos || var.queue != null
  file_store   = local.has_servers && var.file_store == null ? "${local.bucket}/files/" : var.file_store

  # What user data needs to fetch the release. It is empty if the images have the programs.
  release = {
    bucket  = join("", aws_s3_object.release[*].bucket)
    key     = join("", aws_s3_object.release[*].key)
    version = join("", aws_s3_object.release[*].version_id)
    sha256  = local.sha256
  }
  sha256 = local.has_servers ? filesha256(pathexpand(var.release)) : ""

  # The object that workers of each architecture install.
  worker_releases = merge({ for one in aws_s3_object.release : var.architecture => one }, aws_s3_object.worker_release)
}

# Who applies. Policies know a session by its role's ARN, with a path that the session's own ARN lacks.
data "aws_iam_session_context" "own" {
  count = local.has_servers && length(var.first_admins) == 0 ? 1 : 0
  arn   = data.aws_caller_identity.own.arn
}

module "home_bucket" {
  source = "./bucket"
  count  = local.has_servers ? 1 : 0

  name         = local.bucket
  region       = local.home
  destroy_data = var.destroy_data

  # Whoever reads one of these can become the cluster's admin.
  secrets = {
    "boot/cluster.json"     = [aws_iam_role.own["controller"].arn]
    "boot/admin-invitation" = concat([aws_iam_role.own["controller"].arn], var.first_admins, data.aws_iam_session_context.own[*].issuer_arn)
  }

  old_versions = {
    "boot/"     = { days = 30 }
    "files/"    = { days = 1 }
    "releases/" = { days = 90, at_least = 20 }
  }
}

# Each release is a version of one object. Under a name of its own, Terraform would delete it with the next apply, while
# machines still start from it.
resource "aws_s3_object" "release" {
  count       = local.has_servers ? 1 : 0
  bucket      = module.home_bucket[0].name
  key         = "releases/rebound.tar.gz"
  source      = pathexpand(var.release)
  source_hash = local.sha256
}

resource "aws_s3_object" "worker_release" {
  for_each    = var.worker_releases
  bucket      = module.home_bucket[0].name
  key         = "releases/worker-${each.key}.tar.gz"
  source      = pathexpand(each.value)
  source_hash = filesha256(pathexpand(each.value))
}

module "photos_bucket" {
  source = "./bucket"
  count  = local.makes_photos ? 1 : 0

  name         = local.photos.bucket
  region       = local.home
  destroy_data = var.destroy_data
  old_versions = { "" = { days = 14 } }
  expiry       = var.photo_days == null ? {} : { (local.photos.prefix) = var.photo_days }
}

# Both queues keep messages for 14 days, the most that SQS allows: photos wait there while the cluster sleeps.
resource "aws_sqs_queue" "photos" {
  count                     = local.makes_photos ? 1 : 0
  name                      = local.queue.name
  message_retention_seconds = 14 * 86400
  sqs_managed_sse_enabled   = true

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sqs:SendMessage"
      Principal = { Service = "s3.amazonaws.com" }
      Resource  = "arn:${local.partition}:sqs:${local.home}:${local.account}:${local.queue.name}"
      Condition = {
        ArnEquals    = { "aws:SourceArn" = "arn:${local.partition}:s3:::${local.photos.bucket}" }
        StringEquals = { "aws:SourceAccount" = local.account }
      }
    }]
  })
}

resource "aws_sqs_queue" "dead" {
  count                     = local.makes_photos ? 1 : 0
  name                      = "${local.queue.name}-dead"
  message_retention_seconds = 14 * 86400
  sqs_managed_sse_enabled   = true
}

resource "aws_s3_bucket_notification" "photos" {
  count  = local.makes_photos ? 1 : 0
  bucket = module.photos_bucket[0].name

  queue {
    queue_arn     = aws_sqs_queue.photos[0].arn
    events        = ["s3:ObjectCreated:*"]
    filter_prefix = local.photos.prefix
  }
}
