locals {
  # Prints the id of one server's machine. Any server passes calls on to the leader.
  find_server = join(" ", [
    "aws ec2 describe-instances --region ${local.home} --output text --query 'Reservations[0].Instances[0].InstanceId'",
    "--filters Name=tag:rebound-servers-of,Values=${local.cluster} Name=instance-state-name,Values=running",
  ])
  session    = "aws ssm start-session --region ${local.home} --target \"$(${local.find_server})\""
  invitation = "s3://${local.bucket}/boot/admin-invitation"

  # A tunnel's session ends with exit code 0 when it has been idle for 20 minutes, and with its machine. So it opens again and again.
  commands = !local.has_servers ? {} : merge({
    for name, port in { tunnel = local.ports.client, web_tunnel = local.ports.web } :
    name => "while :; do ${local.session} --document-name AWS-StartPortForwardingSession --parameters portNumber=${port},localPortNumber=${port} </dev/null; sleep 5; done"
    }, {
    login = join("; ", [
      "until aws s3 ls --region ${local.home} ${local.invitation}; do echo 'Waiting for the first server.'; sleep 5; done",
      "rebound login \"$(aws s3 cp --region ${local.home} ${local.invitation} -)\" --server 127.0.0.1:${local.ports.client} --timeout 2m",
    ])

    shell = local.session
    logs  = "aws logs tail --region ${local.home} --follow /rebound/${local.cluster}/servers"

    restart = join("\n", concat(
      [for one in aws_launch_template.server : "aws ec2 modify-launch-template --region ${local.home} --launch-template-id ${one.id} --default-version ${one.latest_version}"],
      [for number, group in aws_autoscaling_group.server : "aws autoscaling update-auto-scaling-group --region ${local.home} --auto-scaling-group-name ${group.name} --launch-template 'LaunchTemplateId=${aws_launch_template.server["${number} usual"].id},Version=$Default'"],
      ["aws ec2 terminate-instances --region ${local.home} --instance-ids $(${replace(local.find_server, "[0]", "[]")})"],
    ))
  })
}

output "next" {
  description = "What to do after an apply."
  value       = !local.has_servers ? "Put the output `cloud` into each server's file, and restart one server after the other." : <<-END
    The first time (with Terraform, write terraform for tofu):
      eval "$(tofu output -raw tunnel)" &      # keep it open while you use `rebound`
      eval "$(tofu output -raw login)"
      rebound policy apply default             # lets the cluster buy workers
      ${var.domain == null ? "eval \"$(tofu output -raw web_tunnel)\" &  # the way to the web pages" : "# The web pages are at ${local.web_url}."}
      rebound web                              # a link that signs you in
    After a change:
      rebound operator roll${var.server_count == 1 ? " --downtime" : ""}
  END
}

output "tunnel" {
  description = "A command that leads a port of your machine to a server, for `rebound`."
  value       = lookup(local.commands, "tunnel", null)
}

output "login" {
  description = "A command that waits for the cluster, and logs you in as its first admin through the tunnel. It works once."
  value       = lookup(local.commands, "login", null)
}

output "web_tunnel" {
  description = "Without a domain: a command that leads a port of your machine to the web pages."
  value       = var.domain == null ? lookup(local.commands, "web_tunnel", null) : null
}

output "shell" {
  description = "A command that opens a shell on a server."
  value       = lookup(local.commands, "shell", null)
}

output "logs" {
  description = "A command that follows the servers' logs."
  value       = lookup(local.commands, "logs", null)
}

output "restart" {
  description = "Commands that replace all servers' machines at once, with the newest settings and the usual size. For a cluster that cannot roll."
  value       = lookup(local.commands, "restart", null)
}

output "web" {
  description = "The address of the web pages."
  value       = local.has_servers ? local.web_url : null
}

output "photos" {
  description = "Where workers may read photos. With the module's queue, a visit is the folder STORE/VISIT/ below it."
  value       = "s3://${local.photos.bucket}/${local.photos.prefix}"
}

output "backups" {
  description = "The place of the backups in each region. Keep a copy outside the home region."
  value       = local.has_servers ? { for name, bucket in module.backup_bucket : name => "s3://${bucket.name}/" } : null
}

output "bucket" {
  description = "The home bucket, with releases, invitations and the file store."
  value       = one(module.home_bucket[*].name)
}

output "servers" {
  description = "Where the servers listen for clients and agents."
  value       = local.servers
}

output "cluster" {
  description = "The value of the tag `rebound-cluster`."
  value       = local.cluster
}

output "security_groups" {
  description = "The workers' security group in each region. With `servers`, let it reach their client port."
  value       = { for name, one in module.region : name => one.security_group }
}

output "cloud" {
  description = "With `servers`: the sections [cloud] and [[cloud.region]] for each server's file."
  value = local.has_servers ? null : join("\n", flatten([
    "[cloud]",
    "driver = \"ec2\"",
    var.invitation == "" ? [] : ["identity = \"${local.identity}\""],
    [for one in local.cloud_regions : [
      "",
      "[[cloud.region]]",
      "name     = \"${one.name}\"",
      "template = \"${one.template}\"",
      "version  = ${one.version}",
      "images   = { ${join(", ", [for arch, id in one.images : "${arch} = \"${id}\""])} }",
      "subnets  = { ${join(", ", [for zone, id in one.subnets : "${zone} = \"${id}\""])} }",
      "disk_gib = ${one.disk_gib}",
      try(["gpu      = ${replace(jsonencode(one.gpu), "\":", "\" = ")}"], []),
      var.notices ? ["notices  = \"${one.notices}\""] : [],
    ]],
    "",
  ]))
}

output "profiles" {
  description = "With `servers`: instance profiles for their machines. observe buys nothing, controller does."
  value       = local.has_servers ? null : { for role in local.server_roles : role => aws_iam_instance_profile.own[role].name }
}
