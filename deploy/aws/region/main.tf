# The security group and the launch template for the workers of one region. A launch request chooses the number of
# machines, the market, instance types, subnets and images, and adds the machines' tags. Other settings come from the
# launch template.

locals {
  notices = "rebound-${var.common.cluster}-notices"

  # The VPCs of the subnets, the device names of the images' root disks, and the subnets in each zone, by zone id.
  # Preconditions below require one VPC, one device name, and one subnet for each zone.
  vpcs  = concat(aws_vpc.own[*].id, distinct([for one in data.aws_subnet.own : one.vpc_id]))
  roots = distinct([for one in data.aws_ami.own : one.root_device_name])
  zones = merge(
    { for zone, one in aws_subnet.worker : zone => [one.id] },
    { for one in data.aws_subnet.own : one.availability_zone_id => one.id... },
  )

  # The size of each image's root disk in GiB, and the largest for machines without and with a GPU.
  root_gib = {
    for key, image in data.aws_ami.own : key => max(1, [
      for disk in image.block_device_mappings : tonumber(disk.ebs.volume_size)
      if disk.device_name == image.root_device_name && can(tonumber(disk.ebs.volume_size))
    ]...)
  }
  image_gib     = max(1, [for arch in keys(var.images) : local.root_gib[arch]]...)
  gpu_image_gib = max(1, [for arch in keys(var.gpu_images) : local.root_gib["gpu ${arch}"]]...)
}

data "aws_ami" "own" {
  for_each = merge(var.images, { for arch, id in var.gpu_images : "gpu ${arch}" => id })
  region   = var.region

  # EC2 hides another account's deprecated image from filters. It still starts.
  include_deprecated = true

  filter {
    name   = "image-id"
    values = [each.value]
  }

  lifecycle {
    postcondition {
      condition     = self.architecture == trimprefix(each.key, "gpu ")
      error_message = "${each.value} is an image for ${self.architecture}. Write it as ${self.architecture} = \"${each.value}\"."
    }
  }
}

data "aws_subnet" "own" {
  for_each = var.subnets
  region   = var.region
  id       = each.key
}

# A worker accepts no connections. It opens them itself: to the servers, which assign photos, and to S3, where the
# photos are.
resource "aws_security_group" "worker" {
  region      = var.region
  name        = "rebound-${var.common.cluster}-worker"
  description = "Rebound workers: nothing comes in."
  vpc_id      = local.vpcs[0]

  lifecycle {
    precondition {
      condition     = length(local.vpcs) == 1
      error_message = "The subnets of ${var.region} are in ${length(local.vpcs)} VPCs. Name subnets of one VPC."
    }

    precondition {
      condition = alltrue([for ids in local.zones : length(ids) == 1])
      error_message = "Name one subnet for each zone of ${var.region}. More than one: ${join("; ", [
        for zone, ids in local.zones : "${join(", ", sort(ids))} in ${zone}" if length(ids) > 1
      ])}."
    }
  }
}

resource "aws_vpc_security_group_egress_rule" "https" {
  region            = var.region
  security_group_id = aws_security_group.worker.id
  description       = "S3"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

resource "aws_vpc_security_group_egress_rule" "server" {
  for_each          = var.common.ways
  region            = var.region
  security_group_id = aws_security_group.worker.id
  description       = "Servers"
  cidr_ipv4         = strcontains(each.value.network, ":") ? null : each.value.network
  cidr_ipv6         = strcontains(each.value.network, ":") ? each.value.network : null
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_launch_template" "worker" {
  region                 = var.region
  name                   = "rebound-${var.common.cluster}-worker"
  description            = "Rebound workers"
  vpc_security_group_ids = [aws_security_group.worker.id]
  # Terminate a machine that shuts itself down: if it were only stopped, its disk would still cost money.
  instance_initiated_shutdown_behavior = "terminate"

  iam_instance_profile {
    arn = var.profile
  }

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  block_device_mappings {
    # This must be the device name of the image's root disk. With any other name, EC2 would add a second disk and leave
    # the root disk unencrypted.
    device_name = local.roots[0]

    ebs {
      volume_type           = "gp3"
      volume_size           = var.common.disk_gib
      throughput            = var.common.disk_mib_s
      encrypted             = true
      delete_on_termination = true
    }
  }

  # Servers add their own tags to machines, network interfaces and volumes when they launch them. Do not add
  # `spot-instances-request`: EC2 would then refuse every on-demand launch.
  dynamic "tag_specifications" {
    for_each = toset(["network-interface", "volume"])

    content {
      resource_type = tag_specifications.value
      tags          = var.common.tags
    }
  }

  user_data = base64encode(var.user_data)

  lifecycle {
    precondition {
      condition     = length(local.roots) == 1
      error_message = "The images of ${var.region} call their root disks ${join(" and ", local.roots)}. Take images that use the same name."
    }

    precondition {
      condition     = var.common.disk_gib >= local.image_gib
      error_message = "disk_gib is ${var.common.disk_gib}, but an image of ${var.region} has a disk of ${local.image_gib} GiB. Write at least ${local.image_gib}."
    }
  }
}

# For spot machines, EC2 opens encrypted disks with the rights of its own service role. This grant gives it access to
# your keys.
resource "aws_kms_grant" "spot" {
  for_each          = toset([for key in var.common.keys : key if split(":", key)[3] == var.region])
  region            = var.region
  name              = "rebound-${var.common.cluster}-spot"
  key_id            = each.value
  grantee_principal = "arn:${var.common.partition}:iam::${var.common.account}:role/aws-service-role/spot.amazonaws.com/AWSServiceRoleForEC2Spot"

  operations = [
    "CreateGrant", "Decrypt", "DescribeKey", "Encrypt", "GenerateDataKey", "GenerateDataKeyWithoutPlaintext",
    "ReEncryptFrom", "ReEncryptTo",
  ]
}
