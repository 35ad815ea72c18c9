# A private bucket that takes only TLS. It keeps what is overwritten or deleted for some days.

resource "aws_s3_bucket" "own" {
  #checkov:skip=CKV_AWS_18:Access logs need another bucket, and cost money for each photo.
  #checkov:skip=CKV_AWS_144:The leader writes backups to each region itself.
  #checkov:skip=CKV_AWS_145:S3 encrypts with its own keys. Backups are encrypted before they are sent.
  #checkov:skip=CKV2_AWS_62:Only the photos' bucket has a reader for its events.
  region        = var.region
  bucket        = var.name
  force_destroy = var.destroy_data
}

resource "aws_s3_bucket_public_access_block" "own" {
  region                  = var.region
  bucket                  = aws_s3_bucket.own.id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_versioning" "own" {
  region = var.region
  bucket = aws_s3_bucket.own.id

  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "own" {
  region = var.region
  bucket = aws_s3_bucket_versioning.own.bucket

  rule {
    id     = "leftovers"
    status = "Enabled"

    filter {}

    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }

    expiration {
      expired_object_delete_marker = true
    }
  }

  dynamic "rule" {
    for_each = var.old_versions

    content {
      id     = "old versions of /${rule.key}"
      status = "Enabled"

      filter {
        prefix = rule.key
      }

      noncurrent_version_expiration {
        noncurrent_days           = rule.value.days
        newer_noncurrent_versions = rule.value.at_least
      }
    }
  }

  dynamic "rule" {
    for_each = var.expiry

    content {
      id     = "expiry of /${rule.key}"
      status = "Enabled"

      filter {
        prefix = rule.key
      }

      expiration {
        days = rule.value
      }
    }
  }
}

resource "aws_s3_bucket_policy" "own" {
  region = var.region
  bucket = aws_s3_bucket_public_access_block.own.bucket

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat([{
      Sid       = "OnlyTls"
      Effect    = "Deny"
      Principal = "*"
      Action    = "s3:*"
      Resource  = [aws_s3_bucket.own.arn, "${aws_s3_bucket.own.arn}/*"]
      Condition = { Bool = { "aws:SecureTransport" = "false" } }
      }], [for key, readers in var.secrets : {
      Effect    = "Deny"
      Principal = "*"
      Action    = ["s3:GetObject", "s3:GetObjectVersion"]
      Resource  = "${aws_s3_bucket.own.arn}/${key}"
      Condition = { ArnNotEquals = { "aws:PrincipalArn" = readers } }
    }])
  })
}
