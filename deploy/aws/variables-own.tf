# Variables for what you have already: buckets, queues, keys, or the servers themselves.

variable "photos" {
  description = "A bucket of yours that photos are in, and how keys begin that workers may read; empty: the whole bucket. Without it, the module makes a bucket and its queue."
  type = object({
    bucket = string
    prefix = optional(string, "")
  })
  default = null

  validation {
    condition     = var.photos == null || can(regex("^[a-z0-9.-]{3,63}$", var.photos.bucket))
    error_message = "Write the bucket's name alone, for example shelf-photos, without s3:// and folders."
  }

  validation {
    condition     = try(var.photos.prefix == "" || endswith(var.photos.prefix, "/"), true)
    error_message = "End the prefix with a /, for example visits/. Otherwise workers could also read what begins with visits-of-others."
  }

  validation {
    condition     = !can(regex("^/|[*?$\"\\\\`]", var.photos.prefix))
    error_message = "Begin the prefix without a /, and write it without * ? $ \" \\ and `, for example visits/."
  }
}

variable "queue" {
  description = "Only with `photos`: your queue that announces them, if there is one. Messages that the servers do not understand go to the queue with the same name and -dead at its end."
  type        = object({ name = string, region = string })
  default     = null

  validation {
    condition     = var.queue == null || var.photos != null
    error_message = "Name the queue's bucket in `photos`, or leave out both: the module then makes them."
  }

  validation {
    condition     = var.queue == null || can(regex("^[A-Za-z0-9_-]{1,75}$", var.queue.name))
    error_message = "Write the queue's name alone, for example shelf-photos, not its URL or ARN."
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

variable "read_from" {
  description = "Further buckets and folders of yours from which workers may read the files of tasks, for example [\"data/2026/\"]."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for place in var.read_from : can(regex("^[a-z0-9.-]{3,63}/([^*?$\"\\\\`]*/)?$", place))])
    error_message = "Write each as a bucket and how keys begin, with a / at the end and without s3://, for example data/ or data/2026/."
  }
}

variable "write_to" {
  description = "Buckets and folders of yours to which servers may write the results of jobs (`rebound submit --to`), for example [\"data/results/\"]."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for place in var.write_to : can(regex("^[a-z0-9.-]{3,63}/([^*?$\"\\\\`]*/)?$", place))])
    error_message = "Write each as a bucket and how keys begin, with a / at the end and without s3://, for example data/results/."
  }
}

variable "report_copies" {
  description = "A bucket and folder of yours to which servers copy reports and facts (`[reports] copy_to`)."
  type        = string
  default     = null

  validation {
    condition     = var.report_copies == null || can(regex("^[a-z0-9.-]{3,63}/([^*?$\"\\\\`]*/)?$", var.report_copies))
    error_message = "Write a bucket and how keys begin, with a / at the end and without s3://, for example shelf-results/reports/."
  }
}

variable "file_store" {
  description = "A bucket and folder of yours for the file store (`[files] bucket`), which deletes what it does not know there. Servers that the module makes use its own bucket by default."
  type        = string
  default     = null

  validation {
    condition     = var.file_store == null || can(regex("^[a-z0-9.-]{3,63}/([^*?$\"\\\\`]*/)?$", var.file_store))
    error_message = "Write a bucket and how keys begin, with a / at the end and without s3://, for example shelf-files/rebound/."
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
    condition     = alltrue([for one in var.keys : contains(concat(keys(var.regions), [var.home]), try(split(":", one)[3], ""))])
    error_message = "A key encrypts disks of its own region only. Write keys of the regions in `regions`."
  }
}

variable "bucket_keys" {
  description = "Your own keys that S3 encrypts photos, results, copies of reports or the file store with (SSE-KMS), by their ARNs; none: S3's own are used."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.bucket_keys : can(regex("^arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]{12}:key/[A-Za-z0-9-]+$", one))])
    error_message = "Write keys by their ARNs, for example arn:aws:kms:eu-west-1:123456789012:key/…, not by an alias: it may name another key tomorrow."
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

variable "servers" {
  description = "Only if you run the servers yourself: where they listen for agents, for example 10.0.1.10:7401. When a server moves, list its old and its new address until all servers have restarted."
  type        = list(string)
  default     = []

  validation {
    condition = alltrue([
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
  description = "Only with `servers`: networks that the servers are in, for example 10.0.0.0/16. Needed for servers with host names, since rules of security groups need addresses. Within these networks, servers can move without a change here."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for one in var.server_networks : can(cidrhost(one, 0))])
    error_message = "Write networks as address/bits, for example 10.0.0.0/16 or fd00:1::/64."
  }
}

variable "members" {
  description = "Only with `servers`, if they do not run yet: the peer addresses of servers 1, 2, 3 and so on, exactly as `[[members]]` will have them. The cluster's id follows from them. Never change them later: the id stays the same when servers change."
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

variable "invitation" {
  description = "Only with `servers`: the output of `rebound worker token create --ec2`. Workers need it if the servers use TLS. It contains no secret."
  type        = string
  default     = ""

  validation {
    # Every program on a machine can read the machine's user data, so it must not contain a secret.
    condition     = var.invitation == "" || can(regex("^[A-Za-z0-9.,:_\\[\\]-]+/[0-9A-Fa-f]{64}/ec2$", var.invitation))
    error_message = "Write the whole line that `rebound worker token create --ec2` prints. It ends with /ec2. Other invitations have a secret, which does not belong here."
  }
}
