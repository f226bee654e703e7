# dev-approver exists only in "creto dev". Replace it with your approvers or groups.
- name: manager
  min_assurance: slack # a Slack button or a console session is enough
  max_standing: 8h
  steps:
    - {eligible: [dev-approver], approve: 1, timeout: 4h, remind: 1h}
    - {groups: [finance], approve: 1, timeout: 20h} # escalation

- name: finance
  min_assurance: passkey
  steps:
    - {eligible: [dev-approver], groups: [finance], approve: 1, timeout: 24h, remind: 4h}
