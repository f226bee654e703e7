- name: refunds
  max_standing: 8h
  steps:
    - {groups: [finance], approve: 1, timeout: 4h}
    - {eligible: [dev-reviewer], approve: 1, timeout: 20h}
- name: deploys
  break_glass: [dev-approver]
  steps:
    - {eligible: [dev-approver, dev-reviewer], approve: 2, timeout: 1h}
- name: routine
  min_assurance: session
  steps:
    - {eligible: [dev-approver, dev-reviewer], approve: 1, timeout: 1h}
