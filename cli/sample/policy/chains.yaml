- name: finance
  min_assurance: session
  steps:
    - {eligible: [finance-lead, dev-owner, dev-approver], approve: 1, timeout: 72h}
- name: on-call
  min_assurance: session
  steps:
    - {eligible: [platform-lead, dev-owner, dev-approver], approve: 1, timeout: 24h}
