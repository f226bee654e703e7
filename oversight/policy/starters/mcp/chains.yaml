# dev-approver exists only in "creto dev". Replace it with your approvers or groups.
- name: tools
  min_assurance: slack # a Slack button or a console session is enough
  max_standing: 1h # an approver can allow a series of calls in advance
  steps:
    - {eligible: [dev-approver], approve: 1, timeout: 1h, remind: 15m}
