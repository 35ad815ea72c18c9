variable "cluster" {
  description = "The cluster's id, as `rebound operator status` shows it. Machines get it as a tag. If you set `members`, write the cluster's name alone."
  type        = string

  validation {
    # AWS allows 64 characters in a role's name, which leaves 36 for the cluster's name.
    condition = can(regex(length(var.members) == 0 ? "^[a-z0-9-]{1,36}-[0-9a-f]{8}$" : "^[a-z0-9-]{1,36}$", var.cluster))
    error_message = (length(var.members) == 0
      ? "Write the cluster's id as `rebound operator status` shows it, for example shelves-1a2b3c4d. Its name may have at most 36 characters."
      : "With `members`, write the cluster's name alone, for example shelves: 1 to 36 of a-z, 0-9 and -."
    )
  }

  validation {
    condition     = length(var.members) == 0 || !can(regex("-[0-9a-f]{8}$", var.cluster))
    error_message = "This looks like an id. Write the name alone, for example shelves, or leave out `members`."
  }
}

variable "members" {
  description = "Only if the servers do not run yet: the peer addresses of servers 1, 2, 3 and so on, exactly as `[[members]]` will have them. The cluster's id follows from them. Never change them later: the id stays the same when servers change."
  type        = list(string)
  default     = []

  validation {
    condition     = length(var.members) != 1
    error_message = "A cluster that begins with one server gets a random id. Start it, leave out `members`, and write the id that `rebound operator status` shows into `cluster`."
  }

  validation {
    condition     = length(var.members) <= 9 && alltrue([for one in var.members : can(regex("^[^ ]+:[0-9]+$", one))])
    error_message = "Write the peer addresses of at most 9 servers, for example [\"10.0.1.10:7411\", \"10.0.2.10:7411\", \"10.0.3.10:7411\"]."
  }
}

variable "servers" {
  description = "Where the servers listen for agents, for example 10.0.1.10:7401. When a server moves, list its old and its new address until all servers have restarted."
  type        = list(string)

  validation {
    condition = length(var.servers) > 0 && alltrue([
      for one in var.servers : can(regex("^([0-9.]+|\\[[0-9A-Fa-f:.]+\\]|[A-Za-z0-9._-]*[A-Za-z][A-Za-z0-9._-]*):[0-9]+$", one))
    ])
    error_message = "Write each server as address:port, for example 10.0.1.10:7401, [fd00::10]:7401 or server-1.example.com:7401."
  }

  validation {
    condition = alltrue([
      for one in var.servers : anytrue([
        can(regex("[A-Za-z]", one)) && !startswith(one, "["),
        can(cidrhost("${split(":", one)[0]}/32", 0)),
        can(cidrhost("${trim(regex("^\\[.*\\]", one), "[]")}/128", 0)),
      ])
    ])
    error_message = "One of the servers has no valid IP address. Each of the four numbers of an IPv4 address is at most 255."
  }

  validation {
    condition     = alltrue([for one in var.servers : try(tonumber(regex("[0-9]+$", one)) >= 1 && tonumber(regex("[0-9]+$", one)) <= 65535, true)])
    error_message = "One of the servers has no valid port. Write 1 to 65535, as in `client` of the server's file."
  }

  validation {
    condition     = !anytrue([for one in var.servers : can(regex("^(127\\.|0\\.|\\[::1?\\]|localhost:)", one))])
    error_message = "Workers run on machines of their own. Write addresses at which other machines reach the servers, not 127.0.0.1, 0.0.0.0 or localhost."
  }

  validation {
    condition     = length(var.server_networks) > 0 || !anytrue([for one in var.servers : can(regex("^[^\\[].*[A-Za-z]", one))])
    error_message = "Rules of security groups need addresses. Write the servers' networks into `server_networks`, for example [\"10.0.0.0/16\"], or IP addresses into `servers`."
  }

  validation {
    condition     = length(distinct(var.servers)) == length(var.servers)
    error_message = "List each server once. More than once: ${join(", ", distinct([for one in var.servers : one if length([for other in var.servers : other if other == one]) > 1]))}."
  }
}

variable "server_networks" {
  description = "Networks that the servers are in, for example 10.0.0.0/16. Needed for servers with host names, since rules of security groups need addresses. Within these networks, servers can move without a change here."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.server_networks : can(cidrhost(one, 0))])
    error_message = "Write networks as address/bits, for example 10.0.0.0/16 or fd00:1::/64."
  }
}

variable "invitation" {
  description = "The output of `rebound worker token create --ec2`. Workers need it if the servers use TLS. It contains no secret."
  type        = string
  default     = ""

  validation {
    # Every program on a machine can read the machine's user data, so it must not contain a secret.
    condition     = var.invitation == "" || can(regex("^[A-Za-z0-9.,:_\\[\\]-]+/[0-9A-Fa-f]{64}/ec2$", var.invitation))
    error_message = "Write the whole line that `rebound worker token create --ec2` prints. It ends with /ec2. Other invitations have a secret, which does not belong here."
  }
}

variable "photos" {
  description = "The bucket that photos are in, and how keys begin that workers may read; empty: the whole bucket."
  type = object({
    bucket = string
    prefix = optional(string, "")
  })

  validation {
    condition     = can(regex("^[a-z0-9.-]{3,63}$", var.photos.bucket))
    error_message = "Write the bucket's name alone, for example shelf-photos, without s3:// and folders."
  }

  validation {
    condition     = var.photos.prefix == "" || endswith(var.photos.prefix, "/")
    error_message = "End the prefix with a /, for example visits/. Otherwise workers could also read what begins with visits-of-others."
  }

  validation {
    condition     = !can(regex("^/|[*?$\"\\\\`]", var.photos.prefix))
    error_message = "Begin the prefix without a /, and write it without * ? $ \" \\ and `, for example visits/."
  }
}

variable "results" {
  description = "The bucket and folder in S3 to which workers also write results, for example shelf-results/ or shelf-results/2026/. Without it, only the cluster has the results."
  type        = string
  default     = null

  validation {
    condition     = var.results == null || can(regex("^[a-z0-9.-]{3,63}/([^*?$\"\\\\`]*/)?$", var.results))
    error_message = "Write a bucket and how keys begin, with a / at the end and without s3://, for example shelf-results/ or shelf-results/2026/."
  }
}

variable "keys" {
  description = "Your own keys that images or volumes are encrypted with, by their ARNs; none: Amazon's are used."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.keys : can(regex("^arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]{12}:key/[A-Za-z0-9-]+$", one))])
    error_message = "Write keys by their ARNs, for example arn:aws:kms:eu-west-1:123456789012:key/…, not by an alias: it may name another key tomorrow."
  }

  validation {
    condition     = alltrue([for one in var.keys : contains(keys(var.regions), try(split(":", one)[3], ""))])
    error_message = "A key encrypts disks of its own region only. Write keys of the regions in `regions`."
  }
}

variable "bucket_keys" {
  description = "Your own keys that S3 encrypts photos or results with (SSE-KMS), by their ARNs; none: S3's own are used."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.bucket_keys : can(regex("^arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]{12}:key/[A-Za-z0-9-]+$", one))])
    error_message = "Write keys by their ARNs, for example arn:aws:kms:eu-west-1:123456789012:key/…, not by an alias: it may name another key tomorrow."
  }
}

variable "queue" {
  description = "The queue that announces photos, if there is one. Messages that the servers do not understand go to the queue with the same name and -dead at its end."
  type        = object({ name = string, region = string })
  default     = null

  validation {
    condition     = var.queue == null || can(regex("^[A-Za-z0-9_-]{1,75}$", var.queue.name))
    error_message = "Write the queue's name alone, for example shelf-photos, not its URL or ARN."
  }
}

variable "queue_keys" {
  description = "Your own keys that SQS encrypts the queue and its -dead queue with (SSE-KMS), by their ARNs; none: SQS's own are used."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.queue_keys : can(regex("^arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]{12}:key/[A-Za-z0-9-]+$", one))])
    error_message = "Write keys by their ARNs, for example arn:aws:kms:eu-west-1:123456789012:key/…, not by an alias: it may name another key tomorrow."
  }
}

variable "regions" {
  description = "Regions to buy in: an image for x86_64, arm64 or both, and one subnet for each zone, all in one VPC."
  type = map(object({
    images  = map(string)
    subnets = set(string)
  }))

  validation {
    # A server's role has one managed policy for each region. By default, AWS allows at most 10 of them for a role.
    condition     = length(var.regions) >= 1 && length(var.regions) <= 10
    error_message = "Name 1 to 10 regions."
  }

  validation {
    condition     = length(setsubtract(keys(var.regions), local.prepared)) == 0
    error_message = "regions.tf lacks some of these regions. Run ./regions.sh ${join(" ", setunion(keys(var.regions), local.prepared))}, then terraform init."
  }

  validation {
    condition = alltrue([
      for one in var.regions : length(one.images) > 0 && length(setsubtract(keys(one.images), ["x86_64", "arm64"])) == 0
    ])
    error_message = "Name each region's images as { x86_64 = \"ami-…\", arm64 = \"ami-…\" }, or one of them."
  }

  validation {
    condition     = alltrue(flatten([for one in var.regions : [for id in values(one.images) : startswith(id, "ami-")]]))
    error_message = "Write images by their ids, which begin with ami-."
  }

  validation {
    condition     = alltrue([for one in var.regions : length(one.subnets) > 0])
    error_message = "Name at least one subnet in each region."
  }

  validation {
    condition     = alltrue(flatten([for one in var.regions : [for id in one.subnets : startswith(id, "subnet-")]]))
    error_message = "Write subnets by their ids, which begin with subnet-."
  }
}

variable "disk_gib" {
  description = "Size of a machine's disk: at least the image's."
  type        = number
  default     = 20

  validation {
    condition     = var.disk_gib >= 1 && floor(var.disk_gib) == var.disk_gib
    error_message = "Write a whole number of GiB, for example 20."
  }
}

variable "notices" {
  description = "Whether to make a queue in each region for EC2's notices. Without it, the cluster hears of interruptions only from the machines' agents."
  type        = bool
  default     = true
}
