# What each role may do. The policies are in policies/, and the project's tests check them.

locals {
  roles = toset(["controller", "observe", "worker"])

  # One policy for each region and each of the two roles for servers.
  of_servers = merge([for region in keys(var.regions) : {
    for role in ["controller", "observe"] : "${role}-${region}" => { region = region, role = role }
  }]...)
}

resource "aws_iam_role" "own" {
  for_each = local.roles
  name     = "rebound-${local.cluster}-${each.key}"

  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRole"
      Principal = { Service = "ec2.${data.aws_partition.own.dns_suffix}" }
    }]
  })
}

resource "aws_iam_instance_profile" "own" {
  for_each = local.roles
  name     = aws_iam_role.own[each.key].name
  role     = aws_iam_role.own[each.key].name
}

resource "aws_iam_role_policy" "worker" {
  name = "photos"
  role = aws_iam_role.own["worker"].name

  policy = templatefile("${path.module}/policies/worker.json", {
    bucket    = var.photos.bucket
    partition = local.common.partition
    prefix    = var.photos.prefix
  })
}

resource "aws_iam_role_policy" "results" {
  count = var.results == null ? 0 : 1
  name  = "results"
  role  = aws_iam_role.own["worker"].name

  policy = templatefile("${path.module}/policies/results.json", {
    partition = local.common.partition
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

# The leader reads the queue of announced photos, whether or not it may buy machines.
resource "aws_iam_role_policy" "queue" {
  for_each = var.queue == null ? toset([]) : toset(["controller", "observe"])
  name     = "queue"
  role     = aws_iam_role.own[each.key].name

  policy = templatefile("${path.module}/policies/queue.json", {
    account   = local.common.account
    partition = local.common.partition
    queue     = var.queue.name
    region    = var.queue.region
  })
}

# SQS decrypts and encrypts messages with the rights of the caller. So servers need access to the queues' keys.
resource "aws_iam_role_policy" "messages" {
  for_each = { for pair in setproduct(["controller", "observe"], tolist(var.queue_keys)) : join(" ", pair) => pair }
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
  for_each = toset(["controller", "observe"])
  name     = "figures"
  role     = aws_iam_role.own[each.key].name
  policy   = file("${path.module}/policies/figures.json")
}

# `rebound-pricer list` needs this policy to read on-demand prices on a server's machine.
resource "aws_iam_role_policy" "prices" {
  for_each = toset(["controller", "observe"])
  name     = "prices"
  role     = aws_iam_role.own[each.key].name
  policy   = file("${path.module}/policies/prices.json")
}

resource "aws_iam_policy" "server" {
  for_each = local.of_servers
  name     = "rebound-${local.cluster}-${each.key}"

  policy = templatefile("${path.module}/policies/${each.value.role}.json", {
    account        = local.common.account
    cluster        = local.cluster
    partition      = local.common.partition
    region         = each.value.region
    security_group = local.made[each.value.region].security_group
    template_id    = local.made[each.value.region].template.id
    worker_role    = aws_iam_role.own["worker"].name
  })
}

resource "aws_iam_role_policy_attachment" "server" {
  for_each   = local.of_servers
  role       = aws_iam_role.own[each.value.role].name
  policy_arn = aws_iam_policy.server[each.key].arn
}
