# Alerts for Prometheus. Each links to the section of MONITORING.md that says what to do; put the address of your copy
# in its place if people are to click on it. `promtool test rules alerts.test.yml` tests them.
#
# All servers repeat the cluster's gauges, and one that is cut off repeats old values. So most rules ask the leader.
groups:
  - name: rebound
    rules:
      - alert: ReboundNoLeader
        expr: |
          max by (cluster) (rebound_leader) == 0
          or max by (cluster) (up{job="rebound"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No server leads, so the cluster takes no work
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoleader

      - alert: ReboundServerDown
        expr: up{job="rebound"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape a server
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundserverdown

      - alert: ReboundServerSilent
        expr: max by (cluster, server) (rebound_server_silent and on (instance) rebound_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader does not reach a server
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundserversilent

      - alert: ReboundStatesDiffer
        expr: max by (cluster) (rebound_digests_compared_total{result="different"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Two servers have different states at the same log entry
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundstatesdiffer

      - alert: ReboundPhotosLate
        expr: |
          sum by (cluster, environment) (rate(rebound_photos_ended_total{outcome="late"}[15m]))
          > 0.05 * sum by (cluster, environment) (rate(rebound_photos_ended_total[15m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of the photos end after their deadline
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotoslate

      - alert: ReboundPhotosOverdue
        expr: sum by (cluster, environment) (rebound_photos_late and on (instance) rebound_leader == 1) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Photos are past their deadline and have no result
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotosoverdue

      - alert: ReboundPhotosFail
        expr: |
          sum by (cluster, environment) (rate(rebound_photos_ended_total{outcome="failed"}[15m]))
          > 0.1 * sum by (cluster, environment) (rate(rebound_photos_ended_total[15m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 10 % of the photos fail
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotosfail

      - alert: ReboundNoWorkers
        expr: |
          max by (cluster) (rebound_tasks{state="waiting"} and on (instance) rebound_leader == 1) > 0
          and max by (cluster) (rebound_workers and on (instance) rebound_leader == 1) == 0
          unless sum by (cluster) (rebound_photos_held and on (instance) rebound_leader == 1)
          >= max by (cluster) (rebound_tasks{state="waiting"} and on (instance) rebound_leader == 1)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Photos wait, and there is no worker
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoworkers

      - alert: ReboundWorkersUnhealthy
        expr: max by (cluster) (rebound_workers_unhealthy) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Photos fail on a worker, or its spool is full
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundworkersunhealthy

      - alert: ReboundOverloaded
        expr: max by (cluster) (rebound_shedding) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster refuses requests
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundoverloaded

      - alert: ReboundLimitNear
        expr: max by (cluster, name, environment, servers) (rebound_alarm{kind=~"quota|disk|memory"} and on (instance) rebound_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A quota, a disk or a memory is 80 % used
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundlimitnear

      - alert: ReboundLimitReached
        expr: max by (cluster, name, environment, servers) (rebound_alarm{kind="full"} and on (instance) rebound_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A quota, a disk or a memory has too little room left
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundlimitreached

      - alert: ReboundSettingsDiffer
        expr: max by (cluster, name, environment, servers) (rebound_alarm{kind="settings"} and on (instance) rebound_leader == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A setting differs between servers
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundsettingsdiffer

      - alert: ReboundFailures
        expr: max by (cluster, name, environment, servers) (rebound_alarm{kind="failures"} and on (instance) rebound_leader == 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Something keeps failing, or has failed for good
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfailures

      - alert: ReboundShortage
        expr: max by (cluster) (rebound_short and on (instance) rebound_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Photos will be late, and no machine may be bought
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundshortage

      - alert: ReboundBraked
        expr: max by (cluster) (rebound_braked and on (instance) rebound_leader == 1) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A brake stops all launches
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbraked

      - alert: ReboundFrozen
        expr: max by (cluster) (rebound_frozen and on (instance) rebound_leader == 1) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Launches have been frozen for an hour
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfrozen

      - alert: ReboundReportsUndelivered
        expr: max by (cluster, environment) (rebound_oldest_undelivered_seconds and on (instance) rebound_leader == 1) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A report has waited for its receiver for more than 15 minutes
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundreportsundelivered

      - alert: ReboundReportsGivenUp
        expr: max by (cluster) (increase(rebound_reports_sent_total{outcome="given up"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: A report will not be delivered
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundreportsgivenup

      - alert: ReboundDocumentsDamaged
        expr: max by (cluster) (rebound_documents_damaged and on (instance) rebound_leader == 1) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A report, a catalogue or another document cannot be read
          runbook_url: file:///opt/rebound/docs/MONITORING.md#rebounddocumentsdamaged

      - alert: ReboundFilesLost
        expr: max by (cluster) (rebound_files_lost and on (instance) rebound_leader == 1) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The file store lacks a file that is in use
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfileslost

      - alert: ReboundFilesLackCopies
        expr: max by (cluster) ((rebound_uploads_lacking_copies > 0 or rebound_files_lacking_copies) and on (instance) rebound_leader == 1) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Files would not survive the loss of a server
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfileslackcopies

      - alert: ReboundBackupOld
        expr: min by (cluster) (rebound_backup_age_seconds) > 26 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: There has been no backup for more than a day
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupold

      - alert: ReboundBackupsBehind
        expr: max by (cluster, place) (rebound_backup_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A place lacks more than ten minutes of backups
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupsbehind

      - alert: ReboundBackupsFail
        expr: max by (cluster, place) (rebound_backup_failures) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A place for backups is away or damaged, or a step of the backups fails
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupsfail

      - alert: ReboundRollFails
        expr: max by (cluster) (rebound_roll_faults) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A roll, a change of size or a new image has failed
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundrollfails

      - alert: ReboundClockOff
        expr: max by (cluster) (abs(rebound_clock_offset_seconds)) > 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cluster's clock is more than a minute off the leader's
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundclockoff

      - alert: ReboundCertificateExpires
        expr: rebound_certificate_expires_seconds - time() < 7 * 86400
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: A server's certificate expires within 7 days
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcertificateexpires

      - alert: ReboundAuthorityExpires
        expr: min by (cluster) (rebound_authority_expires_seconds) - time() < 90 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: An authority expires within 90 days
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundauthorityexpires

      - alert: ReboundTokenExpires
        expr: min by (cluster, environment) (rebound_token_expires_seconds and on (instance) rebound_leader == 1) - time() < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A program's token expires within 7 days
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundtokenexpires

      - alert: ReboundCheckWarning
        expr: max by (cluster) (rebound_alarm_level and on (instance) rebound_leader == 1) >= 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster's verdict is not OK
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcheckwarning

      - alert: ReboundCheckCritical
        expr: max by (cluster) (rebound_alarm_level and on (instance) rebound_leader == 1) >= 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The cluster's verdict is CRITICAL
          runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcheckcritical
