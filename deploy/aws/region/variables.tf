variable "region" {
  description = "The region's name. The provider must be for this region."
  type        = string
}

variable "images" {
  description = "Images by architecture."
  type        = map(string)
}

variable "subnets" {
  description = "One subnet for each zone, all in one VPC."
  type        = set(string)
}

variable "common" {
  description = "What is the same in all regions."
  type = object({
    account   = string
    cluster   = string
    disk_gib  = number
    keys      = set(string)
    notices   = bool
    partition = string
    tags      = map(string)
    user_data = string
    ways      = map(object({ network = string, port = number }))
  })
}

# This is not a field of `common`, because only the launch template must wait until the instance profile exists.
variable "profile" {
  description = "The ARN of the workers' instance profile."
  type        = string
}
