# dev-approver exists only in "creto dev". Replace it with your approvers or groups.
# The person who runs an agent cannot approve its calls.
- name: tools
  min_assurance: session # use passkey to require a passkey for each approval
  steps:
    - {eligible: [dev-approver], approve: 1, timeout: 1h, remind: 15m}
