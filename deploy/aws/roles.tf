# What each role may do. The policies are in policies/, and the project's tests check them.

locals {
  # Servers that you run yourself can begin with the role `observe`, which buys nothing.
  server_roles = local.has_servers ? ["controller"] : ["controller", "observe"]
  roles        = toset(concat(local.server_roles, ["worker"]))

  # One policy for each region and each role for servers.
  of_servers = merge([for region in keys(local.regions) : {
    for role in local.server_roles : "${role}-${region}" => { region = region, role = role }
  }]...)

  # The policies that need only the values of `aws_iam_role_policy.own`, each with the roles that get it.
  policies = {
    alarms         = local.has_servers ? ["controller"] : []
    backups        = local.has_servers ? ["controller"] : []
    boot           = local.has_servers ? ["controller"] : []
    copies         = var.report_copies == null ? [] : local.server_roles
    daily          = length(local.daily_mail) == 0 ? [] : local.server_roles
    destinations   = length(var.write_to) == 0 ? [] : local.server_roles
    files          = local.has_servers || var.file_store != null ? local.server_roles : []
    inputs         = length(var.read_from) == 0 ? [] : ["worker"]
    inventory      = local.server_roles
    lend           = var.server_slots == 0 ? [] : ["controller"]
    no-commitments = local.roles
    release        = local.has_servers ? local.roles : []
    resize         = length(var.server_schedule) == 0 ? [] : ["controller"]
    restore        = var.restore == null ? [] : ["controller"]
    roll           = local.has_servers ? ["controller"] : []
  }
}

resource "aws_iam_role" "own" {
  for_each = local.roles
  name     = "rebound-${local.cluster}-${each.key}"

  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(
      [{
        Effect    = "Allow"
        Action    = "sts:AssumeRole"
        Principal = { Service = "ec2.${data.aws_partition.own.dns_suffix}" }
      }],
      # Servers lend the workers' role to their own worker. Unlike a principal, a condition may name a role that is not made yet.
      [for role in local.policies.lend : {
        Effect    = "Allow"
        Action    = "sts:AssumeRole"
        Principal = { AWS = "arn:${local.partition}:iam::${local.account}:root" }
        Condition = { ArnEquals = { "aws:PrincipalArn" = "arn:${local.partition}:iam::${local.account}:role/${local.name}-${role}" } }
      } if each.key == "worker"],
    )
  })
}

resource "aws_iam_instance_profile" "own" {
  for_each = local.roles
  name     = aws_iam_role.own[each.key].name
  role     = aws_iam_role.own[each.key].name
}

resource "aws_iam_role_policy" "own" {
  for_each = merge([for name, roles in local.policies : { for role in roles : "${role} ${name}" => { name = name, role = role } }]...)
  name     = each.value.name
  role     = aws_iam_role.own[each.value.role].name

  policy = templatefile("${path.module}/policies/${each.value.name}.json", {
    account        = local.account
    cluster        = local.cluster
    file_bucket    = try(split("/", local.file_store)[0], "")
    file_store     = local.file_store
    home_bucket    = local.bucket
    partition      = local.partition
    read_from      = jsonencode([for place in var.read_from : "arn:${local.partition}:s3:::${place}*"])
    region         = local.home
    report_copies  = var.report_copies
    restore_bucket = try(split("/", var.restore.from)[2], "")
    restore_from   = try(trimprefix(var.restore.from, "s3://"), "")
    restore_region = try(var.restore.region, "")
    server_group   = one(aws_security_group.server[*].id)
    worker_role    = aws_iam_role.own["worker"].name
    write_checks   = jsonencode([for place in var.write_to : "arn:${local.partition}:s3:::${place}*_rebound-check"])
    write_to       = jsonencode([for place in var.write_to : "arn:${local.partition}:s3:::${place}*"])
  })
}

resource "aws_iam_role_policy" "worker" {
  name = "photos"
  role = aws_iam_role.own["worker"].name

  policy = templatefile("${path.module}/policies/worker.json", {
    bucket    = local.photos.bucket
    partition = local.partition
    prefix    = local.photos.prefix
  })
}

resource "aws_iam_role_policy" "results" {
  count = var.results == null ? 0 : 1
  name  = "results"
  role  = aws_iam_role.own["worker"].name

  policy = templatefile("${path.module}/policies/results.json", {
    partition = local.partition
    results   = var.results
  })
}

# S3 decrypts and encrypts objects with the rights of the caller. So workers need access to the bucket's keys.
resource "aws_iam_role_policy" "objects" {
  for_each = var.bucket_keys
  # A multi-Region key has the same id in each region, so the name also contains the region.
  name = "objects-${split(":", each.value)[3]}-${reverse(split("/", each.value))[0]}"
  role = aws_iam_role.own["worker"].name

  policy = templatefile("${path.module}/policies/objects.json", {
    key    = each.value
    region = split(":", each.value)[3]
  })
}

# Servers need those keys for the file store, for copies of reports and for the results of jobs.
resource "aws_iam_role_policy" "server_objects" {
  for_each = {
    for pair in setproduct(local.server_roles, tolist(var.bucket_keys)) : join(" ", pair) => pair
    if var.file_store != null || var.report_copies != null || length(var.write_to) > 0
  }
  name   = aws_iam_role_policy.objects[each.value[1]].name
  role   = aws_iam_role.own[each.value[0]].name
  policy = aws_iam_role_policy.objects[each.value[1]].policy
}

# The leader reads the queue of announced photos, whether or not it may buy machines.
resource "aws_iam_role_policy" "queue" {
  for_each = toset(local.has_queue ? local.server_roles : [])
  name     = "queue"
  role     = aws_iam_role.own[each.key].name

  policy = templatefile("${path.module}/policies/queue.json", {
    account   = local.account
    partition = local.partition
    queue     = local.queue.name
    region    = local.queue.region
  })
}

# SQS decrypts and encrypts messages with the rights of the caller. So servers need access to the queues' keys.
resource "aws_iam_role_policy" "messages" {
  for_each = { for pair in setproduct(local.server_roles, tolist(var.queue_keys)) : join(" ", pair) => pair }
  # A multi-Region key has the same id in each region, so the name also contains the region.
  name = "messages-${split(":", each.value[1])[3]}-${reverse(split("/", each.value[1]))[0]}"
  role = aws_iam_role.own[each.value[0]].name

  policy = templatefile("${path.module}/policies/messages.json", {
    key    = each.value[1]
    region = split(":", each.value[1])[3]
  })
}

# EC2 needs access to the keys of encrypted disks when it starts a machine. For on-demand machines it uses the server's
# rights; for spot machines, those of its own service role, to which the grant in region/ gives access.
resource "aws_iam_role_policy" "key" {
  for_each = var.keys
  # A multi-Region key has the same id in each region, so the name also contains the region.
  name = "key-${split(":", each.value)[3]}-${reverse(split("/", each.value))[0]}"
  role = aws_iam_role.own["controller"].name

  policy = templatefile("${path.module}/policies/key.json", {
    key    = each.value
    region = split(":", each.value)[3]
  })
}

resource "aws_iam_role_policy" "figures" {
  for_each = toset(local.server_roles)
  name     = "figures"
  role     = aws_iam_role.own[each.key].name
  policy   = file("${path.module}/policies/figures.json")
}

# `rebound-pricer list` needs this policy to read on-demand prices on a server's machine.
resource "aws_iam_role_policy" "prices" {
  for_each = toset(local.server_roles)
  name     = "prices"
  role     = aws_iam_role.own[each.key].name
  policy   = file("${path.module}/policies/prices.json")
}

resource "aws_iam_policy" "server" {
  for_each = local.of_servers
  name     = "rebound-${local.cluster}-${each.key}"

  policy = templatefile("${path.module}/policies/${each.value.role}.json", {
    account        = local.account
    cluster        = local.cluster
    partition      = local.partition
    region         = each.value.region
    security_group = module.region[each.value.region].security_group
    template_id    = module.region[each.value.region].template.id
    worker_role    = aws_iam_role.own["worker"].name
  })
}

resource "aws_iam_role_policy_attachment" "server" {
  for_each   = local.of_servers
  role       = aws_iam_role.own[each.value.role].name
  policy_arn = aws_iam_policy.server[each.key].arn
}
