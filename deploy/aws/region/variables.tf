variable "region" {
  description = "The region's name."
  type        = string
}

variable "images" {
  description = "Images by architecture."
  type        = map(string)
}

variable "gpu_images" {
  description = "Images for machines with a GPU, by architecture."
  type        = map(string)
}

variable "subnets" {
  description = "Existing subnets: one for each zone, all in one VPC. None with `network`."
  type        = set(string)
}

variable "network" {
  description = "The network to make; null with `subnets`."
  type        = object({ cidr = string, public_addresses = bool })
}

variable "user_data" {
  description = "The script that a worker runs at its first boot."
  type        = string
}

variable "common" {
  description = "What is the same in all regions."
  type = object({
    account    = string
    cluster    = string
    disk_gib   = number
    disk_mib_s = number
    keys       = set(string)
    notices    = bool
    partition  = string
    tags       = map(string)
    ways       = map(object({ network = string, port = number }))
  })
}

# This is not a field of `common`, because only the launch template must wait until the instance profile exists.
variable "profile" {
  description = "The ARN of the workers' instance profile."
  type        = string
}
