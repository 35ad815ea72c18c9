# Values that all parts share.

data "aws_caller_identity" "own" {}

data "aws_partition" "own" {}

locals {
  # Without `servers` the module makes everything. With it, only what the workers need.
  has_servers = length(var.servers) == 0
  home        = try(coalesce(var.home), sort(keys(var.regions))[0], "us-east-1")
  account     = data.aws_caller_identity.own.account_id
  partition   = data.aws_partition.own.partition

  # A new cluster's servers compute the cluster's id in the same way. It ends with the first 8 digits of a SHA-256 over
  # the cluster's name and, for each server, a zero byte, the server's id in 8 bytes and its peer address. Ids here are
  # 1 to 9, so 8 zero bytes come before the byte with the id.
  zeros   = "\u0000\u0000\u0000\u0000\u0000\u0000\u0000\u0000"
  members = [for at, peer in var.members : "${local.zeros}${jsondecode(format("\"\\u%04x\"", at + 1))}${peer}"]
  hash    = substr(sha256("${var.cluster}${join("", local.members)}"), 0, 8)

  # The value of the cluster's tag. Servers that the module makes are told to use it, whatever id their cluster gets.
  cluster = (local.has_servers ? "${var.cluster}-${substr(sha256("${var.cluster} ${local.home}"), 0, 8)}"
    : length(var.members) == 0 ? var.cluster : "${var.cluster}-${local.hash}"
  )
  name    = "rebound-${local.cluster}"
  servers = local.has_servers ? [for place in local.places : "${place.address}:${local.ports.client}"] : var.servers

  # The controller's policy allows only launch templates that have this tag.
  tags = { rebound-cluster = local.cluster }

  # The networks and ports to which workers may connect: each server's own address, if it is an IP address, and its port
  # in each of `server_networks`.
  ways = merge([for server in local.servers : {
    for network in concat(
      can(regex("^[0-9.]+:", server)) ? ["${split(":", server)[0]}/32"] : [],
      startswith(server, "[") ? ["${cidrhost("${trim(regex("^.*\\]", server), "[]")}/128", 0)}/128"] : [],
      tolist(var.server_networks),
    ) : "${network} ${regex("[0-9]+$", server)}" => { network = network, port = tonumber(regex("[0-9]+$", server)) }
  }]...)

  common = {
    account    = local.account
    cluster    = local.cluster
    disk_gib   = var.disk_gib
    disk_mib_s = var.disk_mib_s
    keys       = var.keys
    notices    = var.notices
    partition  = local.partition
    tags       = local.tags
    ways       = local.ways
  }
}
