# Logs, alarms, the budget, and the topics of the daily reports.

locals {
  # Each alarm goes off when its expression is above its limit for `minutes`. Missing data raises none, so that a
  # cluster may sleep.
  leader = { namespace = "Rebound", dimensions = { Cluster = local.cluster } }
  groups = { for number, place in local.places : number => { namespace = "AWS/AutoScaling", dimensions = { AutoScalingGroupName = place.name } } }

  alarms = !local.has_servers ? {} : merge(
    {
      no-leader = {
        says       = "No server leads, or the leader cannot reach CloudWatch. Read the servers' logs."
        expression = "IF(FILL(heard, 0) == 0, wanted, 0)", limit = 0, minutes = 15
        metrics = tomap({
          heard  = merge(local.leader, { name = "BackupLag", stat = "SampleCount" })
          wanted = merge(try(local.groups[1], {}), { name = "GroupDesiredCapacity", stat = "Minimum" })
        })
      }
      backups-behind = {
        says       = "Backups are more than ten minutes behind. See docs/operate/BACKUPS.md."
        expression = "lag", limit = 600, minutes = 10
        metrics    = tomap({ lag = merge(local.leader, { name = "BackupLag", stat = "Maximum" }) })
      }
      backups-fail = {
        says       = "A backup or its weekly test has failed. See docs/operate/BACKUPS.md."
        expression = "failures", limit = 0, minutes = 5
        metrics    = tomap({ failures = merge(local.leader, { name = "BackupFailures", stat = "Maximum" }) })
      }
      needs-attention = {
        says       = "The cluster's verdict is not OK: for example, photos are late or a limit is near. Run `rebound check`."
        expression = "level", limit = 0, minutes = 10
        metrics    = tomap({ level = merge(local.leader, { name = "AlarmLevel", stat = "Maximum" }) })
      }
      limit-reached = {
        says       = "The cluster's verdict is CRITICAL: for example, photos are not read, a brake is on or a limit is reached. Run `rebound check`."
        expression = "level", limit = 1, minutes = 5
        metrics    = tomap({ level = merge(local.leader, { name = "AlarmLevel", stat = "Maximum" }) })
      }
      memory-short = {
        says       = "A server uses over 80 % of its memory. Take a larger `server_type`, apply and roll."
        expression = "used", limit = 80, minutes = 10
        metrics    = tomap({ used = merge(local.leader, { name = "ServerMemoryUsed", stat = "Maximum" }) })
      }
      disk-short = {
        says       = "A server's disk is over 80 % full. Raise `server_disk_gib`, apply and roll."
        expression = "used", limit = 80, minutes = 10
        metrics    = tomap({ used = merge(local.leader, { name = "ServerDiskUsed", stat = "Maximum" }) })
      }
    },
    { for number, group in local.groups : "server-${number}-missing" => {
      says       = "Server ${number} has no machine. Its Auto Scaling group's activities say why."
      expression = "wanted - running", limit = 0, minutes = 15
      metrics = tomap({
        wanted  = merge(group, { name = "GroupDesiredCapacity", stat = "Minimum" })
        running = merge(group, { name = "GroupInServiceInstances", stat = "Maximum" })
      })
    } },
    { for queue in aws_sqs_queue.dead : "messages-not-understood" => {
      says       = "The queue ${queue.name} has messages that the cluster did not understand. Their attribute `why` has the reason."
      expression = "dead", limit = 0, minutes = 5
      metrics    = tomap({ dead = { namespace = "AWS/SQS", dimensions = { QueueName = queue.name }, name = "ApproximateNumberOfMessagesVisible", stat = "Maximum" } })
    } },
    { for queue in aws_sqs_queue.photos : "photos-wait" => {
      says       = "The cluster has left a message in the queue ${queue.name} for half an hour. Run `rebound check`."
      expression = "age", limit = 1800, minutes = 5
      metrics    = tomap({ age = { namespace = "AWS/SQS", dimensions = { QueueName = queue.name }, name = "ApproximateAgeOfOldestMessage", stat = "Maximum" } })
    } if var.sleep == null },
  )

  daily_mail = merge(
    { for name, addresses in { daily = var.daily_mail } : name => addresses if length(addresses) > 0 },
    { for name, addresses in var.daily_mail_environments : "daily-${name}" => addresses },
  )
}

resource "aws_cloudwatch_log_group" "servers" {
  #checkov:skip=CKV_AWS_158:CloudWatch encrypts with its own key, and logs hold no secret.
  #checkov:skip=CKV_AWS_338:`log_days` sets how long logs stay. The audit log is in the cluster.
  count             = local.has_servers ? 1 : 0
  name              = "/rebound/${local.cluster}/servers"
  retention_in_days = var.log_days
}

resource "aws_sns_topic" "alarms" {
  #checkov:skip=CKV_AWS_26:CloudWatch cannot publish to a topic that AWS's own key encrypts, and alarms hold no secret.
  count = local.has_servers ? 1 : 0
  name  = "${local.name}-alarms"
}

resource "aws_sns_topic_subscription" "alarms" {
  for_each  = toset([for address in var.alarm_mail : address if local.has_servers])
  topic_arn = aws_sns_topic.alarms[0].arn
  protocol  = "email"
  endpoint  = each.key
}

resource "aws_cloudwatch_metric_alarm" "own" {
  for_each            = local.alarms
  alarm_name          = "${local.name}-${each.key}"
  alarm_description   = each.value.says
  comparison_operator = "GreaterThanThreshold"
  threshold           = each.value.limit
  evaluation_periods  = each.value.minutes / 5
  treat_missing_data  = "notBreaching"
  alarm_actions       = [aws_sns_topic.alarms[0].arn]
  ok_actions          = [aws_sns_topic.alarms[0].arn]

  metric_query {
    id          = "result"
    expression  = each.value.expression
    return_data = true
  }

  dynamic "metric_query" {
    for_each = each.value.metrics

    content {
      id = metric_query.key

      metric {
        namespace   = metric_query.value.namespace
        metric_name = metric_query.value.name
        dimensions  = metric_query.value.dimensions
        stat        = metric_query.value.stat
        period      = 300
      }
    }
  }
}

# The budget is for the whole account: AWS can filter by a tag only a day after its first use.
resource "aws_budgets_budget" "own" {
  count        = local.has_servers && var.budget_usd != null ? 1 : 0
  name         = local.name
  budget_type  = "COST"
  time_unit    = "MONTHLY"
  limit_amount = var.budget_usd
  limit_unit   = "USD"

  dynamic "notification" {
    for_each = { for type, percent in { ACTUAL = 80, FORECASTED = 100 } : type => percent if length(var.alarm_mail) > 0 }

    content {
      notification_type          = notification.key
      comparison_operator        = "GREATER_THAN"
      threshold                  = notification.value
      threshold_type             = "PERCENTAGE"
      subscriber_email_addresses = var.alarm_mail
    }
  }
}

resource "aws_sns_topic" "daily" {
  for_each          = local.daily_mail
  name              = "${local.name}-${each.key}"
  kms_master_key_id = "alias/aws/sns"
}

resource "aws_sns_topic_subscription" "daily" {
  for_each = merge([for topic, addresses in local.daily_mail : {
    for address in addresses : "${topic} ${address}" => { topic = topic, address = address }
  }]...)

  topic_arn = aws_sns_topic.daily[each.value.topic].arn
  protocol  = "email"
  endpoint  = each.value.address
}
