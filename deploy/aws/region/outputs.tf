output "template" {
  description = "The launch template: id and version."
  value       = { id = aws_launch_template.worker.id, version = aws_launch_template.worker.latest_version }
}

output "gpu" {
  description = "What machines with a GPU start from, as a server's file has it; null without such images. Their disks have `disk_gib` beside the image."
  value       = length(var.gpu_images) == 0 ? null : { images = var.gpu_images, device = local.roots[0], disk_gib = local.gpu_image_gib + var.common.disk_gib }
}

output "security_group" {
  description = "The workers' security group."
  value       = aws_security_group.worker.id
}

output "notices" {
  description = "The URL of the queue for EC2's notices; null if there is none."
  value       = one(aws_sqs_queue.notices[*].url)
}

output "subnets" {
  description = "The subnet of each zone, by zone id."
  value       = { for zone, ids in local.zones : zone => ids[0] }
}

output "vpc" {
  description = "The workers' VPC."
  value       = local.vpcs[0]
}

output "route_table" {
  description = "The route table of the network that this module made, once it leads to S3 and the internet."
  value       = one(aws_route_table.own[*].id)
  depends_on  = [aws_route.internet, aws_vpc_endpoint.s3]
}
