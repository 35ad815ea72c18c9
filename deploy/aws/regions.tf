# What each region has for its workers, and the way from there to the servers.

locals {
  # A region's place in this list gives it its network, from 10.100.0.0/16 on. Add new regions at the end.
  numbered = [
    "af-south-1", "ap-east-1", "ap-east-2", "ap-northeast-1", "ap-northeast-2", "ap-northeast-3", "ap-south-1",
    "ap-south-2", "ap-southeast-1", "ap-southeast-2", "ap-southeast-3", "ap-southeast-4", "ap-southeast-5",
    "ap-southeast-6", "ap-southeast-7", "ca-central-1", "ca-west-1", "cn-north-1", "cn-northwest-1", "eu-central-1",
    "eu-central-2", "eu-north-1", "eu-south-1", "eu-south-2", "eu-west-1", "eu-west-2", "eu-west-3", "il-central-1",
    "me-central-1", "me-south-1", "mx-central-1", "sa-east-1", "sa-west-1", "us-east-1", "us-east-2", "us-gov-east-1",
    "us-gov-west-1", "us-west-1", "us-west-2",
  ]

  # Home is a region even without an entry.
  regions = merge(
    { for name in compact([var.home]) : name => { images = {}, gpu_images = {}, subnets = [], network = null, public_addresses = null } },
    var.regions,
  )
  away = toset([for name in keys(local.regions) : name if local.has_servers && name != local.home])

  public_addresses = { for name, one in local.regions : name => coalesce(one.public_addresses, name != local.home) }

  networks = {
    for name, one in local.regions : name => try(coalesce(one.network), "10.${100 + index(local.numbered, name)}.0.0/16", null)
    if local.has_servers
  }
  images = {
    for name, one in local.regions :
    name => length(one.images) > 0 ? one.images : { for arch in local.architectures : arch => data.aws_ssm_parameter.image["${name} ${arch}"].insecure_value }
  }

  gpu_images = merge(
    { for name, one in local.regions : name => one.gpu_images },
    { for name, one in data.aws_ssm_parameter.gpu_image : name => { x86_64 = one.insecure_value } },
  )

  # Servers buy only what has an image, and only what has an archive gets one.
  architectures = distinct(concat([var.architecture], keys(var.worker_releases)))

  # Where workers read and write, as TOML.
  worker_places = {
    photos  = jsonencode([for place in concat(["${local.photos.bucket}/${local.photos.prefix}"], var.read_from) : "s3://${place}"])
    results = var.results == null ? "" : jsonencode("s3://${var.results}")
  }
}

# The newest stock image. A newer one makes new versions of the launch templates, and replaces no machine.
data "aws_ssm_parameter" "image" {
  for_each = { for pair in setproduct(keys(local.regions), local.architectures) : join(" ", pair) => { region = pair[0], arch = pair[1] } if local.has_servers }
  region   = each.value.region
  name     = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-${each.value.arch}"

  lifecycle {
    precondition {
      condition     = local.networks[each.value.region] != null && length([for one in local.networks : one if one == local.networks[each.value.region]]) == 1
      error_message = "${each.value.region} needs a network that no other region has. Write regions = { ${each.value.region} = { network = \"10.200.0.0/16\" } }."
    }
  }
}

# The newest Deep Learning Base image: Amazon Linux 2023 with NVIDIA's driver.
data "aws_ssm_parameter" "gpu_image" {
  for_each = toset([for name, one in local.regions : name if var.gpu_workers && length(one.gpu_images) == 0])
  region   = each.key
  name     = "/aws/service/deeplearning/ami/x86_64/base-oss-nvidia-driver-gpu-amazon-linux-2023/latest/ami-id"
}

module "region" {
  source   = "./region"
  for_each = local.regions

  region     = each.key
  images     = local.images[each.key]
  gpu_images = local.gpu_images[each.key]
  subnets    = each.value.subnets
  common     = local.common
  profile    = aws_iam_instance_profile.own["worker"].arn

  network = !local.has_servers ? null : {
    cidr             = local.networks[each.key]
    public_addresses = local.public_addresses[each.key]
  }

  user_data = templatefile("${path.module}/user-data/worker.sh", merge(local.worker_places, {
    bucket     = local.release.bucket
    archives   = join("\n", [for arch, one in local.worker_releases : "${replace(arch, "arm64", "aarch64")} ${one.key} ${one.version_id} ${one.source_hash}"])
    region     = local.home
    servers    = jsonencode(local.servers)
    invitation = local.has_servers ? "s3://${local.bucket}/boot/worker-invitation" : var.invitation

    give_up_minutes = var.give_up_minutes
  }))
}

resource "aws_vpc_peering_connection" "away" {
  for_each    = local.away
  vpc_id      = module.region[local.home].vpc
  peer_vpc_id = module.region[each.key].vpc
  peer_region = each.key
  tags        = { Name = "${local.name}-${each.key}" }
}

resource "aws_vpc_peering_connection_accepter" "away" {
  for_each                  = local.away
  region                    = each.key
  vpc_peering_connection_id = aws_vpc_peering_connection.away[each.key].id
  auto_accept               = true
  tags                      = { Name = "${local.name}-${each.key}" }
}

resource "aws_route" "to_away" {
  for_each                  = local.away
  route_table_id            = module.region[local.home].route_table
  destination_cidr_block    = local.networks[each.key]
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.away[each.key].id
}

resource "aws_route" "to_home" {
  for_each                  = local.away
  region                    = each.key
  route_table_id            = module.region[each.key].route_table
  destination_cidr_block    = local.server_network
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.away[each.key].id
}
