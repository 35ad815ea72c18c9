variable "name" {
  description = "The bucket's name."
  type        = string
}

variable "region" {
  description = "The bucket's region."
  type        = string
}

variable "old_versions" {
  description = "For each beginning of keys: for how many days old versions stay, and how many stay whatever their age."
  type        = map(object({ days = number, at_least = optional(number) }))
}

variable "expiry" {
  description = "For each beginning of keys: after how many days objects are deleted."
  type        = map(number)
  default     = {}
}

variable "secrets" {
  description = "Keys that only some roles or users may read, each with their ARNs."
  type        = map(list(string))
  default     = {}
}

variable "destroy_data" {
  description = "Whether a destroy deletes the bucket even if it holds objects."
  type        = bool
}
