# Each alert fires in one test, and stays quiet in the next. Instance a leads, and b follows.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: ReboundNoLeader fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'up{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'up{job="rebound",cluster="c",instance="b"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: No server leads, so the cluster takes no work
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoleader
  - name: ReboundNoLeader stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'up{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'up{job="rebound",cluster="c",instance="b"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundNoLeader
        eval_time: 30m
        exp_alerts: []

  - name: ReboundServerDown fires
    interval: 1m
    input_series:
      - {series: 'up{job="rebound",cluster="c",instance="a"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundServerDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, job: rebound, instance: a}
            exp_annotations:
              summary: Prometheus cannot scrape a server
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundserverdown
  - name: ReboundServerDown stays quiet
    interval: 1m
    input_series:
      - {series: 'up{job="rebound",cluster="c",instance="a"}', values: '1x25 0 0 0 0 0 1x90'}
    alert_rule_test:
      - alertname: ReboundServerDown
        eval_time: 30m
        exp_alerts: []

  - name: ReboundServerSilent fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_server_silent{job="rebound",cluster="c",instance="a",server="3"}', values: '1x120'}
      - {series: 'rebound_server_silent{job="rebound",cluster="c",instance="b",server="3"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundServerSilent
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, server: "3"}
            exp_annotations:
              summary: The leader does not reach a server
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundserversilent
  - name: ReboundServerSilent stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_server_silent{job="rebound",cluster="c",instance="a",server="3"}', values: '0x120'}
      - {series: 'rebound_server_silent{job="rebound",cluster="c",instance="b",server="3"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundServerSilent
        eval_time: 30m
        exp_alerts: []

  - name: ReboundStatesDiffer fires
    interval: 1m
    input_series:
      - {series: 'rebound_digests_compared_total{job="rebound",cluster="c",instance="a",result="different"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundStatesDiffer
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: Two servers have different states at the same log entry
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundstatesdiffer
  - name: ReboundStatesDiffer stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_digests_compared_total{job="rebound",cluster="c",instance="a",result="same"}', values: '1+1x120'}
    alert_rule_test:
      - alertname: ReboundStatesDiffer
        eval_time: 30m
        exp_alerts: []

  - name: ReboundPhotosLate fires
    interval: 1m
    input_series:
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="late",environment="north"}', values: '0+10x120'}
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="in_time",environment="north"}', values: '0+90x120'}
    alert_rule_test:
      - alertname: ReboundPhotosLate
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, environment: north}
            exp_annotations:
              summary: More than 5 % of the photos end after their deadline
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotoslate
  - name: ReboundPhotosLate stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="late",environment="north"}', values: '0+1x120'}
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="in_time",environment="north"}', values: '0+99x120'}
    alert_rule_test:
      - alertname: ReboundPhotosLate
        eval_time: 30m
        exp_alerts: []

  - name: ReboundPhotosOverdue fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_photos_late{job="rebound",cluster="c",instance="a",region="none",environment="north"}', values: '5x120'}
      - {series: 'rebound_photos_late{job="rebound",cluster="c",instance="b",region="none",environment="north"}', values: '5x120'}
    alert_rule_test:
      - alertname: ReboundPhotosOverdue
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical, environment: north}
            exp_annotations:
              summary: Photos are past their deadline and have no result
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotosoverdue
  - name: ReboundPhotosOverdue stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_photos_late{job="rebound",cluster="c",instance="a",region="none",environment="north"}', values: '0x120'}
      - {series: 'rebound_photos_late{job="rebound",cluster="c",instance="b",region="none",environment="north"}', values: '5x120'}
    alert_rule_test:
      - alertname: ReboundPhotosOverdue
        eval_time: 30m
        exp_alerts: []

  - name: ReboundPhotosFail fires
    interval: 1m
    input_series:
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="failed",environment="north"}', values: '0+20x120'}
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="in_time",environment="north"}', values: '0+80x120'}
    alert_rule_test:
      - alertname: ReboundPhotosFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, environment: north}
            exp_annotations:
              summary: More than 10 % of the photos fail
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundphotosfail
  - name: ReboundPhotosFail stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="failed",environment="north"}', values: '0+5x120'}
      - {series: 'rebound_photos_ended_total{job="rebound",cluster="c",instance="a",outcome="in_time",environment="north"}', values: '0+95x120'}
    alert_rule_test:
      - alertname: ReboundPhotosFail
        eval_time: 30m
        exp_alerts: []

  - name: ReboundNoWorkers fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_tasks{job="rebound",cluster="c",instance="a",state="waiting"}', values: '9x120'}
      - {series: 'rebound_workers{job="rebound",cluster="c",instance="a"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundNoWorkers
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: Photos wait, and there is no worker
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoworkers
  - name: ReboundNoWorkers stays quiet while all photos wait for the end of a sleep
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_tasks{job="rebound",cluster="c",instance="a",state="waiting"}', values: '9x120'}
      - {series: 'rebound_photos_held{job="rebound",cluster="c",instance="a",environment="north"}', values: '9x40 8x80'}
      - {series: 'rebound_workers{job="rebound",cluster="c",instance="a"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundNoWorkers
        eval_time: 30m
        exp_alerts: []
      - alertname: ReboundNoWorkers
        eval_time: 60m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: Photos wait, and there is no worker
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoworkers
  - name: ReboundNoWorkers stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_tasks{job="rebound",cluster="c",instance="a",state="waiting"}', values: '9x120'}
      - {series: 'rebound_workers{job="rebound",cluster="c",instance="a"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundNoWorkers
        eval_time: 30m
        exp_alerts: []

  - name: ReboundWorkersUnhealthy fires
    interval: 1m
    input_series:
      - {series: 'rebound_workers_unhealthy{job="rebound",cluster="c",instance="a"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundWorkersUnhealthy
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: Photos fail on a worker, or its spool is full
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundworkersunhealthy
  - name: ReboundWorkersUnhealthy stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_workers_unhealthy{job="rebound",cluster="c",instance="a"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundWorkersUnhealthy
        eval_time: 30m
        exp_alerts: []

  - name: ReboundOverloaded fires
    interval: 1m
    input_series:
      - {series: 'rebound_shedding{job="rebound",cluster="c",instance="a"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundOverloaded
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: The cluster refuses requests
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundoverloaded
  - name: ReboundOverloaded stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_shedding{job="rebound",cluster="c",instance="a"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundOverloaded
        eval_time: 30m
        exp_alerts: []

  - name: ReboundLimitNear fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="memory",name="bytes of memory",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundLimitNear
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, name: bytes of memory, servers: '2'}
            exp_annotations:
              summary: A quota, a disk or a memory is 80 % used
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundlimitnear
  - name: ReboundLimitNear stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="full",name="bytes of memory",servers="2"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="b",kind="memory",name="bytes of memory",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundLimitNear
        eval_time: 30m
        exp_alerts: []

  - name: ReboundLimitReached fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="full",name="bytes of memory",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundLimitReached
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical, name: bytes of memory, servers: '2'}
            exp_annotations:
              summary: A quota, a disk or a memory has too little room left
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundlimitreached
  - name: ReboundLimitReached stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="quota",name="bytes of memory",servers="2"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="b",kind="full",name="bytes of memory",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundLimitReached
        eval_time: 30m
        exp_alerts: []

  - name: ReboundSettingsDiffer fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="settings",name="backups.place",servers="1 against 2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundSettingsDiffer
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, name: backups.place, servers: '1 against 2'}
            exp_annotations:
              summary: A setting differs between servers
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundsettingsdiffer
  - name: ReboundSettingsDiffer stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="disk",name="backups.place",servers="1 against 2"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="b",kind="settings",name="backups.place",servers="1 against 2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundSettingsDiffer
        eval_time: 30m
        exp_alerts: []

  - name: ReboundFailures fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="failures",name="damaged copies of files",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundFailures
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, name: damaged copies of files, servers: '2'}
            exp_annotations:
              summary: Something keeps failing, or has failed for good
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfailures
  - name: ReboundFailures stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="a",kind="settings",name="damaged copies of files",servers="2"}', values: '1x120'}
      - {series: 'rebound_alarm{job="rebound",cluster="c",instance="b",kind="failures",name="damaged copies of files",servers="2"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundFailures
        eval_time: 30m
        exp_alerts: []

  - name: ReboundShortage fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_short{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_short{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundShortage
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: Photos will be late, and no machine may be bought
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundshortage
  - name: ReboundShortage stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_short{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_short{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundShortage
        eval_time: 30m
        exp_alerts: []

  - name: ReboundBraked fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_braked{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_braked{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundBraked
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: A brake stops all launches
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbraked
  - name: ReboundBraked stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_braked{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_braked{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundBraked
        eval_time: 30m
        exp_alerts: []

  - name: ReboundFrozen fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_frozen{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_frozen{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundFrozen
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: Launches have been frozen for an hour
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfrozen
  - name: ReboundFrozen stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_frozen{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_frozen{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundFrozen
        eval_time: 70m
        exp_alerts: []

  - name: ReboundReportsUndelivered fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_oldest_undelivered_seconds{job="rebound",cluster="c",instance="a",environment="north"}', values: '1000x120'}
      - {series: 'rebound_oldest_undelivered_seconds{job="rebound",cluster="c",instance="b",environment="north"}', values: '1000x120'}
    alert_rule_test:
      - alertname: ReboundReportsUndelivered
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, environment: north}
            exp_annotations:
              summary: A report has waited for its receiver for more than 15 minutes
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundreportsundelivered
  - name: ReboundReportsUndelivered stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_oldest_undelivered_seconds{job="rebound",cluster="c",instance="a",environment="north"}', values: '800x120'}
      - {series: 'rebound_oldest_undelivered_seconds{job="rebound",cluster="c",instance="b",environment="north"}', values: '1000x120'}
    alert_rule_test:
      - alertname: ReboundReportsUndelivered
        eval_time: 30m
        exp_alerts: []

  - name: ReboundReportsGivenUp fires
    interval: 1m
    input_series:
      - {series: 'rebound_reports_sent_total{job="rebound",cluster="c",instance="a",outcome="given up"}', values: '0x10 1x110'}
    alert_rule_test:
      - alertname: ReboundReportsGivenUp
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: A report will not be delivered
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundreportsgivenup
  - name: ReboundReportsGivenUp stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_reports_sent_total{job="rebound",cluster="c",instance="a",outcome="given up"}', values: '3x120'}
    alert_rule_test:
      - alertname: ReboundReportsGivenUp
        eval_time: 30m
        exp_alerts: []

  - name: ReboundDocumentsDamaged fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_documents_damaged{job="rebound",cluster="c",instance="a"}', values: '2x120'}
      - {series: 'rebound_documents_damaged{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundDocumentsDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: A report, a catalogue or another document cannot be read
              runbook_url: file:///opt/rebound/docs/MONITORING.md#rebounddocumentsdamaged
  - name: ReboundDocumentsDamaged stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_documents_damaged{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_documents_damaged{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundDocumentsDamaged
        eval_time: 10m
        exp_alerts: []

  - name: ReboundFilesLost fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_files_lost{job="rebound",cluster="c",instance="a"}', values: '2x120'}
      - {series: 'rebound_files_lost{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundFilesLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: The file store lacks a file that is in use
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfileslost
  - name: ReboundFilesLost stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_files_lost{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_files_lost{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundFilesLost
        eval_time: 10m
        exp_alerts: []

  - name: ReboundFilesLackCopies fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_files_lacking_copies{job="rebound",cluster="c",instance="a"}', values: '2x120'}
      - {series: 'rebound_files_lacking_copies{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundFilesLackCopies
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: Files would not survive the loss of a server
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundfileslackcopies
  - name: ReboundFilesLackCopies stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_files_lacking_copies{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_files_lacking_copies{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundFilesLackCopies
        eval_time: 70m
        exp_alerts: []

  - name: ReboundBackupsBehind fires
    interval: 1m
    input_series:
      - {series: 'rebound_backup_lag_seconds{job="rebound",cluster="c",instance="a",place="s3://b/"}', values: '700x20'}
    alert_rule_test:
      - alertname: ReboundBackupsBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: c, place: "s3://b/", severity: warning}
            exp_annotations:
              summary: A place lacks more than ten minutes of backups
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupsbehind
  - name: ReboundBackupsBehind stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_backup_lag_seconds{job="rebound",cluster="c",instance="a",place="s3://b/"}', values: '55x20'}
    alert_rule_test:
      - alertname: ReboundBackupsBehind
        eval_time: 10m
        exp_alerts: []

  - name: ReboundBackupsFail fires
    interval: 1m
    input_series:
      - {series: 'rebound_backup_failures{job="rebound",cluster="c",instance="a",place="s3://b/"}', values: '1x20'}
    alert_rule_test:
      - alertname: ReboundBackupsFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: c, place: "s3://b/", severity: critical}
            exp_annotations:
              summary: A place for backups is away or damaged, or a step of the backups fails
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupsfail
  - name: ReboundBackupsFail stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_backup_failures{job="rebound",cluster="c",instance="a",place="s3://b/"}', values: '0x20'}
    alert_rule_test:
      - alertname: ReboundBackupsFail
        eval_time: 10m
        exp_alerts: []

  - name: ReboundRollFails fires
    interval: 1m
    input_series:
      - {series: 'rebound_roll_faults{job="rebound",cluster="c",instance="a"}', values: '1x30'}
    alert_rule_test:
      - alertname: ReboundRollFails
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: A roll, a change of size or a new image has failed
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundrollfails
  - name: ReboundRollFails stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_roll_faults{job="rebound",cluster="c",instance="a"}', values: '1x10 0x20'}
    alert_rule_test:
      - alertname: ReboundRollFails
        eval_time: 20m
        exp_alerts: []

  - name: ReboundBackupOld fires
    interval: 1m
    input_series:
      - {series: 'rebound_backup_age_seconds{job="rebound",cluster="c",instance="a"}', values: '100000x120'}
    alert_rule_test:
      - alertname: ReboundBackupOld
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: There has been no backup for more than a day
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupold
  - name: ReboundBackupOld stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_backup_age_seconds{job="rebound",cluster="c",instance="a"}', values: '80000x120'}
    alert_rule_test:
      - alertname: ReboundBackupOld
        eval_time: 70m
        exp_alerts: []

  - name: ReboundClockOff fires
    interval: 1m
    input_series:
      - {series: 'rebound_clock_offset_seconds{job="rebound",cluster="c",instance="a"}', values: '-90x120'}
    alert_rule_test:
      - alertname: ReboundClockOff
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: The cluster's clock is more than a minute off the leader's
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundclockoff
  - name: ReboundClockOff stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_clock_offset_seconds{job="rebound",cluster="c",instance="a"}', values: '30x120'}
    alert_rule_test:
      - alertname: ReboundClockOff
        eval_time: 30m
        exp_alerts: []

  - name: ReboundCertificateExpires fires
    interval: 1m
    input_series:
      - {series: 'rebound_certificate_expires_seconds{job="rebound",cluster="c",instance="a"}', values: '518400x120'}
    alert_rule_test:
      - alertname: ReboundCertificateExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical, job: rebound, instance: a}
            exp_annotations:
              summary: A server's certificate expires within 7 days
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcertificateexpires
  - name: ReboundCertificateExpires stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_certificate_expires_seconds{job="rebound",cluster="c",instance="a"}', values: '691200x120'}
    alert_rule_test:
      - alertname: ReboundCertificateExpires
        eval_time: 30m
        exp_alerts: []

  - name: ReboundAuthorityExpires fires
    interval: 1m
    input_series:
      - {series: 'rebound_authority_expires_seconds{job="rebound",cluster="c",instance="a"}', values: '7689600x120'}
    alert_rule_test:
      - alertname: ReboundAuthorityExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: An authority expires within 90 days
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundauthorityexpires
  - name: ReboundAuthorityExpires stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_authority_expires_seconds{job="rebound",cluster="c",instance="a"}', values: '7862400x120'}
    alert_rule_test:
      - alertname: ReboundAuthorityExpires
        eval_time: 30m
        exp_alerts: []

  - name: ReboundTokenExpires fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_token_expires_seconds{job="rebound",cluster="c",instance="a",environment="north"}', values: '518400x120'}
      - {series: 'rebound_token_expires_seconds{job="rebound",cluster="c",instance="b",environment="north"}', values: '518400x120'}
    alert_rule_test:
      - alertname: ReboundTokenExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning, environment: north}
            exp_annotations:
              summary: A program's token expires within 7 days
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundtokenexpires
  - name: ReboundTokenExpires stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_token_expires_seconds{job="rebound",cluster="c",instance="a",environment="north"}', values: '691200x120'}
      - {series: 'rebound_token_expires_seconds{job="rebound",cluster="c",instance="b",environment="north"}', values: '518400x120'}
    alert_rule_test:
      - alertname: ReboundTokenExpires
        eval_time: 30m
        exp_alerts: []

  - name: ReboundNoLeader fires if all servers are down
    interval: 1m
    input_series:
      - {series: 'up{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'up{job="rebound",cluster="c",instance="b"}', values: '0x120'}
    alert_rule_test:
      - alertname: ReboundNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: No server leads, so the cluster takes no work
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundnoleader
  - name: ReboundBackupOld fires if there was never a backup
    interval: 5m
    input_series:
      - {series: 'rebound_backup_age_seconds{job="rebound",cluster="c",instance="a"}', values: 'Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf'}
    alert_rule_test:
      - alertname: ReboundBackupOld
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: There has been no backup for more than a day
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundbackupold

  - name: ReboundCheckWarning fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundCheckWarning
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: warning}
            exp_annotations:
              summary: The cluster's verdict is not OK
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcheckwarning
  - name: ReboundCheckWarning stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="a"}', values: '0x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="b"}', values: '1x120'}
    alert_rule_test:
      - alertname: ReboundCheckWarning
        eval_time: 30m
        exp_alerts: []

  - name: ReboundCheckCritical fires
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="a"}', values: '2x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundCheckCritical
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: The cluster's verdict is CRITICAL
              runbook_url: file:///opt/rebound/docs/MONITORING.md#reboundcheckcritical
  - name: ReboundCheckCritical stays quiet
    interval: 1m
    input_series:
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_leader{job="rebound",cluster="c",instance="b"}', values: '0x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="a"}', values: '1x120'}
      - {series: 'rebound_alarm_level{job="rebound",cluster="c",instance="b"}', values: '2x120'}
    alert_rule_test:
      - alertname: ReboundCheckCritical
        eval_time: 30m
        exp_alerts: []
