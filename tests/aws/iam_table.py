"""The table of requests that the policies of deploy/aws must allow and refuse. test_iam.py checks it."""

CLUSTER = "shelves-1a2b3c4d"
# The values that Terraform fills into the policies, for one region.
FILLED = {
    "account": "123456789012",
    "bucket": "shelf-photos",
    "cluster": CLUSTER,
    "file_bucket": "rebound-home",
    "file_store": "rebound-home/files/",
    "home_bucket": "rebound-home",
    "key": "arn:aws:kms:eu-west-1:123456789012:key/k-own",
    "partition": "aws",
    "prefix": "visits/",
    "queue": "shelf-photos",
    "read_from": '["arn:aws:s3:::data/2026/*"]',
    "region": "eu-west-1",
    "report_copies": "shelf-results/reports/",
    "restore_bucket": "old-backups",
    "restore_from": "old-backups/",
    "restore_region": "eu-west-1",
    "results": "shelf-results/2026/",
    "security_group": "sg-own",
    "server_group": "sg-server",
    "template_id": "lt-own",
    "worker_role": "rebound-worker",
    "write_checks": '["arn:aws:s3:::data/results/*_rebound-check"]',
    "write_to": '["arn:aws:s3:::data/results/*"]',
}

# What AWS says about a request, for conditions.
TAGGED = {"aws:RequestTag/rebound-cluster": "shelves-1a2b3c4d"}
TAGGED_OTHER = {"aws:RequestTag/rebound-cluster": "shelves-99999999"}
OWN = {"aws:ResourceTag/rebound-cluster": "shelves-1a2b3c4d"}
OTHERS = {"aws:ResourceTag/rebound-cluster": "shelves-99999999"}
BY_OWN = {"ec2:LaunchTemplate": "arn:aws:ec2:eu-west-1:123456789012:launch-template/lt-own"}
BY_OTHER = {"ec2:LaunchTemplate": "arn:aws:ec2:eu-west-1:123456789012:launch-template/lt-other"}
TOKENS = {"ec2:MetadataHttpTokens": "required"}
NO_TOKENS = {"ec2:MetadataHttpTokens": "optional"}
BY_FLEET = {"ec2:CreateAction": "CreateFleet"}
BY_LAUNCH = {"ec2:CreateAction": "RunInstances"}
TO_EC2 = {"iam:PassedToService": "ec2.amazonaws.com"}
TO_LAMBDA = {"iam:PassedToService": "lambda.amazonaws.com"}
ELSEWHERE = {"aws:RequestedRegion": "us-east-1"}
BY_EC2 = {"kms:ViaService": "ec2.eu-west-1.amazonaws.com"}
BY_S3 = {"kms:ViaService": "s3.eu-west-1.amazonaws.com"}
BY_SQS = {"kms:ViaService": "sqs.eu-west-1.amazonaws.com"}
FOR_AWS = {"kms:GrantIsForAWSResource": "true"}
FIGURES = {"cloudwatch:namespace": "Rebound"}
BILLING = {"cloudwatch:namespace": "Billing"}
SERVERS = {"aws:ResourceTag/rebound-servers-of": CLUSTER}
OTHERS_SERVERS = {"aws:ResourceTag/rebound-servers-of": "shelves-99999999"}
AS_SERVER = {"aws:RequestTag/rebound-servers-of": CLUSTER}
BY_CONFIGURATION = {"autoscaling:LaunchConfigurationName": "payroll"}
IN_ACCOUNT = {"s3:ResourceAccount": "123456789012"}
OF_OLD_KEY = {"kms:EncryptionContext:aws:s3:arn": "arn:aws:s3:::old-backups/key"}

FAR_MACHINE = "arn:aws:ec2:us-east-1:123456789012:instance/i-1"
FAR_TEMPLATE = "arn:aws:ec2:us-east-1:123456789012:launch-template/lt-1"
QUEUE = "arn:aws:sqs:eu-west-1:123456789012:shelf-photos"
DEAD = "arn:aws:sqs:eu-west-1:123456789012:shelf-photos-dead"
NOTICES = "arn:aws:sqs:eu-west-1:123456789012:rebound-shelves-1a2b3c4d-notices"
ORDERS = "arn:aws:sqs:eu-west-1:123456789012:orders"
KEY = "arn:aws:kms:eu-west-1:123456789012:key/k-own"
OTHER_KEY = "arn:aws:kms:eu-west-1:123456789012:key/k-payroll"
SHARED_SUBNET = "arn:aws:ec2:eu-west-1:999999999999:subnet/subnet-1"
ROLE = "arn:aws:iam::123456789012:role/rebound-worker"
ADMIN = "arn:aws:iam::123456789012:role/admin"
SERVER_ROLE = f"arn:aws:iam::123456789012:role/rebound-{CLUSTER}-controller"
SPOT_ROLE = "arn:aws:iam::123456789012:role/aws-service-role/spot.amazonaws.com/AWSServiceRoleForEC2Spot"
FOREIGN_KEY = "arn:aws:kms:eu-west-1:999999999999:key/k-1"
HOME = "arn:aws:s3:::rebound-home"
BACKUPS = "arn:aws:s3:::rebound-home-backups-us-east-1"
STRANGERS = "arn:aws:s3:::payroll"
LOGS = "arn:aws:logs:eu-west-1:123456789012:log-group:"
GROUPS = "arn:aws:autoscaling:eu-west-1:123456789012:autoScalingGroup:0a1b:autoScalingGroupName/"
TOPICS = "arn:aws:sns:eu-west-1:123456789012:"

LISTED_EVERYWHERE = "Addresses Images Instances LaunchTemplates Regions Snapshots Volumes".split()
LOOKS = """ec2:DescribeAvailabilityZones ec2:DescribeImages ec2:DescribeInstanceTypeOfferings
    ec2:DescribeLaunchTemplateVersions ec2:DescribeRouteTables ec2:DescribeSecurityGroups ec2:DescribeSnapshots
    ec2:DescribeSubnets ec2:DescribeVpcEndpoints ec2:GetEbsDefaultKmsKeyId ec2:GetEbsEncryptionByDefault""".split()

# Policy, action, resource, what AWS says about the request, and whether the policy must allow it. A resource that is no
# ARN is one of EC2 in the account and region above.
ROWS: list[tuple[str, str, str, dict[str, str], bool]] = [
    # A server may do all that a launch needs: first the fleet's own request, then the requests that EC2 makes in the
    # server's name.
    ("controller", "ec2:CreateFleet", "fleet/*", {}, True),
    ("controller", "ec2:CreateFleet", "launch-template/lt-own", OWN, True),
    ("controller", "ec2:CreateFleet", "instance/*", TAGGED, True),
    ("controller", "ec2:CreateFleet", "subnet/subnet-1", {}, True),
    ("controller", "ec2:CreateFleet", "arn:aws:ec2:eu-west-1::image/ami-1", {}, True),
    ("controller", "ec2:RunInstances", "instance/*", TAGGED | BY_OWN | TOKENS, True),
    ("controller", "ec2:RunInstances", "launch-template/lt-own", BY_OWN, True),
    ("controller", "ec2:RunInstances", "arn:aws:ec2:eu-west-1::image/ami-1", BY_OWN, True),
    ("controller", "ec2:RunInstances", "arn:aws:ec2:eu-west-1::snapshot/snap-1", BY_OWN, True),
    ("controller", "ec2:RunInstances", "network-interface/*", BY_OWN, True),
    ("controller", "ec2:RunInstances", "security-group/sg-own", BY_OWN, True),
    ("controller", "ec2:RunInstances", "spot-instances-request/*", {}, True),
    ("controller", "ec2:RunInstances", "subnet/subnet-1", BY_OWN, True),
    ("controller", "ec2:RunInstances", "volume/*", BY_OWN, True),
    ("controller", "ec2:CreateTags", "instance/*", BY_FLEET, True),
    ("controller", "ec2:CreateTags", "instance/*", BY_LAUNCH, True),
    ("controller", "ec2:CreateTags", "volume/*", BY_LAUNCH, True),
    ("controller", "ec2:CreateTags", "volume/*", BY_FLEET, True),
    ("controller", "ec2:CreateTags", "network-interface/*", BY_FLEET, True),
    ("controller", "ec2:CreateFleet", SHARED_SUBNET, {}, True),
    ("controller", "ec2:RunInstances", SHARED_SUBNET, BY_OWN, True),
    ("controller", "iam:PassRole", ROLE, TO_EC2, True),
    # A server may not launch machines that lack its cluster's tag or that differ from its cluster's launch template.
    ("controller", "ec2:CreateFleet", "launch-template/lt-other", OTHERS, False),
    ("controller", "ec2:CreateFleet", "launch-template/lt-other", {}, False),
    ("controller", "ec2:CreateFleet", FAR_TEMPLATE, OWN | ELSEWHERE, False),
    ("controller", "ec2:CreateFleet", FAR_MACHINE, TAGGED | ELSEWHERE, False),
    ("controller", "ec2:CreateFleet", "instance/*", TAGGED_OTHER, False),
    ("controller", "ec2:CreateFleet", "instance/*", {}, False),
    ("controller", "ec2:RunInstances", "instance/*", BY_OWN | TOKENS, False),
    ("controller", "ec2:RunInstances", "instance/*", TAGGED_OTHER | BY_OWN | TOKENS, False),
    ("controller", "ec2:RunInstances", "instance/*", TAGGED | BY_OTHER | TOKENS, False),
    ("controller", "ec2:RunInstances", "instance/*", TAGGED | TOKENS, False),
    ("controller", "ec2:RunInstances", "instance/*", TAGGED | BY_OWN | NO_TOKENS, False),
    ("controller", "ec2:RunInstances", FAR_MACHINE, TAGGED | BY_OWN | TOKENS | ELSEWHERE, False),
    ("controller", "ec2:RunInstances", "launch-template/lt-other", BY_OTHER, False),
    ("controller", "ec2:RunInstances", "security-group/sg-open", BY_OWN, False),
    ("controller", "iam:PassRole", ADMIN, TO_EC2, False),
    ("controller", "iam:PassRole", ROLE, TO_LAMBDA, False),
    # A server may not tag another cluster's machine: with its own cluster's tag on it, it could terminate the machine.
    ("controller", "ec2:CreateTags", "instance/i-1", OTHERS, False),
    ("controller", "ec2:CreateTags", "instance/i-1", OWN, False),
    ("controller", "ec2:CreateTags", "arn:aws:ec2:us-east-1:123456789012:volume/*", BY_LAUNCH | ELSEWHERE, False),
    ("controller", "ec2:DeleteTags", "instance/i-1", {}, False),
    # A server may look at the machines and prices of its region, but stop, start and end only its own cluster's
    # machines.
    ("controller", "ec2:DescribeInstances", "*", {}, True),
    ("controller", "ec2:DescribeSpotPriceHistory", "*", {}, True),
    ("controller", "ec2:DescribeInstances", "*", ELSEWHERE, False),
    ("controller", "ec2:TerminateInstances", "instance/i-1", OWN, True),
    ("controller", "ec2:StopInstances", "instance/i-1", OWN, True),
    ("controller", "ec2:StartInstances", "instance/i-1", OWN, True),
    ("controller", "ec2:TerminateInstances", "instance/i-1", OTHERS, False),
    ("controller", "ec2:TerminateInstances", "instance/i-1", {}, False),
    ("controller", "ec2:StopInstances", "instance/i-1", OTHERS, False),
    ("controller", "ec2:TerminateInstances", FAR_MACHINE, OWN | ELSEWHERE, False),
    # A server may not get around the limits on launching and ending machines, for example by changing the template.
    ("controller", "ec2:CreateLaunchTemplateVersion", "launch-template/lt-own", {}, False),
    ("controller", "ec2:AuthorizeSecurityGroupIngress", "security-group/sg-own", {}, False),
    ("controller", "ec2:RequestSpotFleet", "*", {}, False),
    ("controller", "iam:PutRolePolicy", ROLE, {}, False),
    ("controller", "ec2:GetSpotPlacementScores", "*", {}, True),
    ("observe", "ec2:GetSpotPlacementScores", "*", {}, True),
    ("observe", "ec2:DescribeInstances", "*", {}, True),
    ("observe", "ec2:DescribeSpotPriceHistory", "*", {}, True),
    ("observe", "ec2:DescribeInstances", "*", ELSEWHERE, False),
    ("observe", "ec2:GetEbsDefaultKmsKeyId", "*", {}, True),
    ("observe", "ec2:GetPasswordData", "instance/i-1", {}, False),
    ("observe", "ec2:CreateFleet", "fleet/*", {}, False),
    ("observe", "ec2:TerminateInstances", "instance/i-1", OWN, False),
    ("controller", "sqs:ReceiveMessage", NOTICES, {}, True),
    ("controller", "sqs:DeleteMessage", NOTICES, {}, True),
    ("controller", "sqs:GetQueueAttributes", NOTICES, {}, True),
    ("controller", "sqs:ReceiveMessage", ORDERS, {}, False),
    ("controller", "servicequotas:GetServiceQuota", "*", {}, True),
    ("controller", "servicequotas:GetAWSDefaultServiceQuota", "*", {}, True),
    ("controller", "ec2:GetDefaultCreditSpecification", "*", {}, True),
    ("controller", "ec2:ModifyDefaultCreditSpecification", "*", {}, False),
    ("controller", "servicequotas:RequestServiceQuotaIncrease", "*", {}, False),
    ("observe", "sqs:ReceiveMessage", NOTICES, {}, True),
    ("observe", "sqs:DeleteMessage", NOTICES, {}, True),
    ("observe", "sqs:ReceiveMessage", ORDERS, {}, False),
    ("observe", "servicequotas:GetServiceQuota", "*", {}, True),
    ("observe", "servicequotas:GetAWSDefaultServiceQuota", "*", {}, True),
    ("observe", "ec2:GetDefaultCreditSpecification", "*", {}, True),
    ("observe", "ec2:ModifyDefaultCreditSpecification", "*", {}, False),
    ("observe", "servicequotas:RequestServiceQuotaIncrease", "*", {}, False),
    ("worker", "s3:GetObject", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", {}, True),
    ("worker", "s3:GetObjectVersion", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", {}, True),
    ("worker", "s3:GetObject", "arn:aws:s3:::shelf-photos/payroll/a.pdf", {}, False),
    ("worker", "s3:GetObject", "arn:aws:s3:::other-photos/visits/a.jpg", {}, False),
    ("worker", "s3:PutObject", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg", {}, False),
    ("results", "s3:PutObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", {}, True),
    ("results", "s3:PutObject", "arn:aws:s3:::shelf-results/2025/shelves/7/1", {}, False),
    ("results", "s3:GetObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", {}, True),
    ("results", "s3:DeleteObject", "arn:aws:s3:::shelf-results/2026/shelves/7/1", {}, False),
    ("worker", "s3:ListBucket", "arn:aws:s3:::shelf-photos", {}, False),
    ("worker", "ec2:DescribeInstances", "*", {}, False),
    ("queue", "sqs:ReceiveMessage", QUEUE, {}, True),
    ("queue", "sqs:DeleteMessage", QUEUE, {}, True),
    ("queue", "sqs:GetQueueAttributes", QUEUE, {}, True),
    ("queue", "sqs:SetQueueAttributes", QUEUE, {}, False),
    ("queue", "sqs:ChangeMessageVisibility", QUEUE, {}, True),
    ("queue", "sqs:SendMessage", DEAD, {}, True),
    ("queue", "sqs:ReceiveMessage", ORDERS, {}, False),
    ("queue", "sqs:SendMessage", ORDERS, {}, False),
    ("queue", "sqs:SendMessage", QUEUE, {}, False),
    ("queue", "sqs:PurgeQueue", QUEUE, {}, False),
    ("controller", "kms:DescribeKey", KEY, {}, True),
    ("controller", "kms:Decrypt", KEY, BY_EC2, False),
    ("observe", "kms:DescribeKey", KEY, {}, True),
    ("key", "kms:ListGrants", KEY, {}, True),
    ("key", "kms:ListGrants", OTHER_KEY, {}, False),
    ("key", "kms:GenerateDataKey", KEY, {}, False),
    ("key", "kms:Decrypt", KEY, BY_EC2, True),
    ("key", "kms:Decrypt", KEY, BY_S3, False),
    ("key", "kms:Decrypt", KEY, {}, False),
    ("key", "kms:Decrypt", OTHER_KEY, BY_EC2, False),
    ("key", "kms:CreateGrant", KEY, FOR_AWS, True),
    ("key", "kms:CreateGrant", KEY, {}, False),
    ("key", "kms:CreateGrant", OTHER_KEY, FOR_AWS, False),
    ("key", "kms:ScheduleKeyDeletion", KEY, {}, False),
    ("messages", "kms:Decrypt", KEY, BY_SQS, True),
    ("messages", "kms:GenerateDataKey", KEY, BY_SQS, True),
    ("messages", "kms:Decrypt", KEY, BY_S3, False),
    ("messages", "kms:Decrypt", OTHER_KEY, BY_SQS, False),
    ("objects", "kms:Decrypt", KEY, BY_S3, True),
    ("objects", "kms:GenerateDataKey", KEY, BY_S3, True),
    ("objects", "kms:Decrypt", KEY, BY_EC2, False),
    ("objects", "kms:Decrypt", KEY, {}, False),
    ("objects", "kms:Decrypt", OTHER_KEY, BY_S3, False),
    ("objects", "kms:CreateGrant", KEY, BY_S3, False),
    ("prices", "pricing:GetProducts", "*", {}, True),
    ("prices", "ec2:DescribeInstances", "*", {}, False),
    ("figures", "cloudwatch:PutMetricData", "*", FIGURES, True),
    ("figures", "cloudwatch:PutMetricData", "*", BILLING, False),
    ("figures", "cloudwatch:DeleteAlarms", "*", {}, False),
    ("controller", "ec2:GetConsoleOutput", "instance/i-1", OWN, True),
    ("controller", "ec2:GetConsoleOutput", "instance/i-1", OTHERS, False),
    # Machines fetch the release. Workers get nothing else from the home bucket but their invitation.
    ("release", "s3:GetObjectVersion", f"{HOME}/releases/rebound.tar.gz", {}, True),
    ("release", "s3:GetObject", f"{HOME}/boot/worker-invitation", {}, True),
    ("release", "s3:GetObject", f"{HOME}/boot/cluster.json", {}, False),
    ("release", "s3:GetObject", f"{HOME}/boot/admin-invitation", {}, False),
    ("release", "s3:PutObject", f"{HOME}/releases/rebound.tar.gz", {}, False),
    ("boot", "s3:GetObject", f"{HOME}/boot/cluster.json", {}, True),
    ("boot", "s3:PutObject", f"{HOME}/boot/admin-invitation", {}, True),
    ("boot", "s3:PutObject", f"{HOME}/releases/rebound.tar.gz", {}, False),
    ("boot", "s3:ListBucket", HOME, {}, True),
    ("boot", "s3:ListBucket", STRANGERS, {}, False),
    ("boot", "ec2:AttachVolume", "volume/vol-1", SERVERS, True),
    ("boot", "ec2:AttachVolume", "instance/i-1", SERVERS, True),
    ("boot", "ec2:AttachVolume", "instance/i-1", OWN, False),
    ("boot", "ec2:AttachVolume", "volume/vol-1", OTHERS_SERVERS, False),
    ("boot", "ec2:AttachVolume", FAR_MACHINE, SERVERS | ELSEWHERE, False),
    ("boot", "ec2:DetachVolume", "volume/vol-1", SERVERS, False),
    ("boot", "logs:CreateLogStream", f"{LOGS}/rebound/{CLUSTER}/servers:log-stream:i-1", {}, True),
    ("boot", "logs:PutLogEvents", f"{LOGS}/rebound/{CLUSTER}/servers:log-stream:i-1", {}, True),
    ("boot", "logs:PutLogEvents", f"{LOGS}/payroll:log-stream:i-1", {}, False),
    ("boot", "ssm:UpdateInstanceInformation", "*", {}, True),
    ("boot", "ssmmessages:CreateControlChannel", "*", {}, True),
    ("boot", "ssmmessages:CreateDataChannel", "*", {}, True),
    ("boot", "ssmmessages:OpenControlChannel", "*", {}, True),
    ("boot", "ssmmessages:OpenDataChannel", "*", {}, True),
    ("boot", "ssm:GetParameter", "*", {}, False),
    ("boot", "iam:CreateServiceLinkedRole", SPOT_ROLE, {"iam:AWSServiceName": "spot.amazonaws.com"}, True),
    ("boot", "iam:CreateServiceLinkedRole", SPOT_ROLE, {"iam:AWSServiceName": "rds.amazonaws.com"}, False),
    ("boot", "iam:CreateServiceLinkedRole", ADMIN, {"iam:AWSServiceName": "spot.amazonaws.com"}, False),
    ("files", "s3:GetObject", f"{HOME}/files/north/0a", {}, True),
    ("files", "s3:PutObject", f"{HOME}/files/north/0a", {}, True),
    ("files", "s3:DeleteObject", f"{HOME}/files/north/0a", {}, True),
    ("files", "s3:DeleteObject", f"{HOME}/releases/rebound.tar.gz", {}, False),
    ("files", "s3:ListBucket", HOME, {}, True),
    ("files", "s3:ListBucket", STRANGERS, {}, False),
    ("copies", "s3:PutObject", "arn:aws:s3:::shelf-results/reports/1.json", {}, True),
    ("copies", "s3:GetObject", "arn:aws:s3:::shelf-results/reports/1.json", {}, True),
    ("copies", "s3:DeleteObject", "arn:aws:s3:::shelf-results/reports/1.json", {}, False),
    ("copies", "s3:PutObject", "arn:aws:s3:::shelf-results/other/1.json", {}, False),
    ("inputs", "s3:GetObject", "arn:aws:s3:::data/2026/a.wav", {}, True),
    ("inputs", "s3:GetObjectVersion", "arn:aws:s3:::data/2026/a.wav", {}, True),
    ("inputs", "s3:GetObject", "arn:aws:s3:::data/2025/a.wav", {}, False),
    ("destinations", "s3:PutObject", "arn:aws:s3:::data/results/part-1-00000.parquet", {}, True),
    ("destinations", "s3:PutObject", "arn:aws:s3:::data/2026/a.wav", {}, False),
    ("destinations", "s3:DeleteObject", "arn:aws:s3:::data/results/may/_rebound-check", {}, True),
    ("destinations", "s3:DeleteObject", "arn:aws:s3:::data/results/part-1-00000.parquet", {}, False),
    # A server deletes old backups, but can destroy nothing for good: buckets keep versions, and the key stays.
    ("backups", "s3:ListBucket", BACKUPS, IN_ACCOUNT, True),
    ("backups", "s3:GetObject", f"{BACKUPS}/key", IN_ACCOUNT, True),
    ("backups", "s3:PutObject", f"{BACKUPS}/log/1", IN_ACCOUNT, True),
    ("backups", "s3:DeleteObject", f"{BACKUPS}/log/1", IN_ACCOUNT, True),
    ("backups", "s3:DeleteObject", f"{BACKUPS}/key", IN_ACCOUNT, False),
    ("backups", "s3:DeleteObjectVersion", f"{BACKUPS}/log/1", IN_ACCOUNT, False),
    ("backups", "s3:PutBucketVersioning", BACKUPS, IN_ACCOUNT, False),
    ("backups", "s3:PutObject", f"{BACKUPS}/log/1", {"s3:ResourceAccount": "999999999999"}, False),
    ("backups", "s3:GetObject", f"{STRANGERS}/a", IN_ACCOUNT, False),
    ("backups", "kms:GenerateDataKey", KEY, OWN | BY_S3, True),
    ("backups", "kms:Decrypt", KEY, OWN | BY_S3, True),
    ("backups", "kms:Decrypt", KEY, OWN, False),
    ("backups", "kms:Decrypt", OTHER_KEY, BY_S3, False),
    ("backups", "kms:Decrypt", FOREIGN_KEY, OWN | BY_S3, False),
    ("backups", "kms:ScheduleKeyDeletion", KEY, OWN, False),
    ("restore", "s3:ListBucket", "arn:aws:s3:::old-backups", {}, True),
    ("restore", "s3:ListBucket", STRANGERS, {}, False),
    ("restore", "s3:GetObject", "arn:aws:s3:::old-backups/key", {}, True),
    ("restore", "s3:GetObject", f"{STRANGERS}/a", {}, False),
    ("restore", "s3:DeleteObject", "arn:aws:s3:::old-backups/log/1", {}, False),
    ("restore", "kms:Decrypt", OTHER_KEY, BY_S3 | OF_OLD_KEY, True),
    ("restore", "kms:Decrypt", OTHER_KEY, BY_S3, False),
    ("restore", "kms:Decrypt", OTHER_KEY, OF_OLD_KEY, False),
    ("restore", "kms:Decrypt", KEY.replace("eu-west-1", "us-east-1"), BY_S3 | OF_OLD_KEY, False),
    # A roll chooses among the versions that Terraform made. A version of its own could have any role.
    ("roll", "ec2:ModifyLaunchTemplate", "launch-template/lt-server", SERVERS, True),
    ("roll", "ec2:ModifyLaunchTemplate", "launch-template/lt-own", OWN, False),
    ("roll", "ec2:ModifyLaunchTemplate", FAR_TEMPLATE, SERVERS | ELSEWHERE, False),
    ("roll", "ec2:CreateLaunchTemplateVersion", "launch-template/lt-server", SERVERS, False),
    ("roll", "ec2:DeleteLaunchTemplateVersions", "launch-template/lt-server", SERVERS, False),
    ("roll", "ec2:TerminateInstances", "instance/i-1", SERVERS, True),
    ("roll", "ec2:TerminateInstances", "instance/i-1", OTHERS_SERVERS, False),
    ("roll", "ec2:TerminateInstances", FAR_MACHINE, SERVERS | ELSEWHERE, False),
    # To give a group another template, the caller must be allowed to launch from it.
    ("resize", "autoscaling:UpdateAutoScalingGroup", f"{GROUPS}rebound-{CLUSTER}-server-2", {}, True),
    ("resize", "autoscaling:UpdateAutoScalingGroup", f"{GROUPS}rebound-{CLUSTER}-server-2", BY_CONFIGURATION, False),
    ("resize", "autoscaling:UpdateAutoScalingGroup", f"{GROUPS}payroll", {}, False),
    ("resize", "ec2:RunInstances", "launch-template/lt-server", SERVERS, True),
    ("resize", "ec2:RunInstances", "launch-template/lt-other", OTHERS_SERVERS, False),
    ("resize", "ec2:RunInstances", FAR_TEMPLATE, SERVERS | ELSEWHERE, False),
    ("resize", "ec2:RunInstances", "instance/*", AS_SERVER | BY_OTHER, True),
    ("resize", "ec2:RunInstances", "instance/*", AS_SERVER, False),
    ("resize", "ec2:RunInstances", "instance/*", BY_OTHER, False),
    ("resize", "ec2:RunInstances", FAR_MACHINE, AS_SERVER | BY_OTHER | ELSEWHERE, False),
    ("resize", "ec2:RunInstances", "security-group/sg-server", {}, True),
    ("resize", "ec2:RunInstances", "security-group/sg-open", {}, False),
    ("resize", "iam:PassRole", SERVER_ROLE, TO_EC2, True),
    ("resize", "iam:PassRole", SERVER_ROLE, TO_LAMBDA, False),
    ("resize", "iam:PassRole", ADMIN, TO_EC2, False),
    ("lend", "sts:AssumeRole", ROLE, {}, True),
    ("lend", "sts:AssumeRole", ADMIN, {}, False),
    ("alarms", "sns:Publish", f"{TOPICS}rebound-{CLUSTER}-alarms", {}, True),
    ("alarms", "sns:Publish", f"{TOPICS}orders", {}, False),
    ("daily", "sns:Publish", f"{TOPICS}rebound-{CLUSTER}-daily", {}, True),
    ("daily", "sns:Publish", f"{TOPICS}rebound-{CLUSTER}-daily-north", {}, True),
    ("daily", "sns:Publish", f"{TOPICS}orders", {}, False),
    ("daily", "sns:Subscribe", f"{TOPICS}rebound-{CLUSTER}-daily", {}, False),
    ("daily", "sns:CreateTopic", f"{TOPICS}rebound-{CLUSTER}-daily", {}, False),
    # Strays lie in regions that nobody has configured.
    *(("inventory", f"ec2:Describe{kind}", "*", ELSEWHERE, True) for kind in LISTED_EVERYWHERE),
    ("inventory", "s3:ListAllMyBuckets", "*", {}, True),
    ("inventory", "s3:GetBucketTagging", STRANGERS, {}, True),
    ("inventory", "s3:ListBucket", STRANGERS, {}, False),
    ("inventory", "ec2:DescribeInstanceAttribute", "instance/i-1", {}, False),
    *((role, action, "*", {}, True) for role in ("controller", "observe") for action in LOOKS),
    ("key", "kms:GenerateDataKeyWithoutPlaintext", KEY, {}, True),
    ("key", "kms:GetKeyPolicy", KEY, {}, True),
    ("key", "kms:ReEncryptFrom", KEY, BY_EC2, True),
    ("key", "kms:ReEncryptTo", KEY, BY_EC2, True),
    ("observe", "sqs:GetQueueAttributes", NOTICES, {}, True),
]

# No role may do these, with all its policies together. Each is tried on what has no tag, and on another cluster's.
DELETIONS = [
    ("autoscaling:DeleteAutoScalingGroup", f"{GROUPS}payroll"),
    ("ec2:DeleteLaunchTemplate", "launch-template/lt-other"),
    ("ec2:DeleteNetworkInterface", "network-interface/eni-1"),
    ("ec2:DeleteSnapshot", "arn:aws:ec2:eu-west-1::snapshot/snap-1"),
    ("ec2:DeleteVolume", "volume/vol-1"),
    ("ec2:DeregisterImage", "arn:aws:ec2:eu-west-1::image/ami-1"),
    ("ec2:DetachVolume", "volume/vol-1"),
    ("ec2:ReleaseAddress", "elastic-ip/eipalloc-1"),
    ("ec2:StopInstances", "instance/i-1"),
    ("ec2:TerminateInstances", "instance/i-1"),
    ("kms:ScheduleKeyDeletion", OTHER_KEY),
    ("s3:DeleteBucket", STRANGERS),
    ("s3:DeleteObject", f"{STRANGERS}/a"),
    ("s3:DeleteObject", "arn:aws:s3:::shelf-photos/visits/4711/a.jpg"),
    ("s3:DeleteObjectVersion", f"{STRANGERS}/a"),
    ("s3:PutObject", f"{STRANGERS}/a"),
    ("sqs:DeleteMessage", ORDERS),
    ("sqs:DeleteQueue", ORDERS),
]
# These stay refused even if somebody gives a role further policies.
COMMITMENTS = [
    "ec2:AcceptReservedInstancesExchangeQuote",
    "ec2:AllocateHosts",
    "ec2:CreateCapacityReservation",
    "ec2:CreateCapacityReservationFleet",
    "ec2:PurchaseCapacityBlock",
    "ec2:PurchaseHostReservation",
    "ec2:PurchaseReservedInstancesOffering",
    "savingsplans:CreateSavingsPlan",
    "savingsplans:ReturnSavingsPlan",
]
