# dev-owner and dev-approver exist only in "creto dev". Replace them with your approvers or groups.
# An agent's owner cannot approve its requests, so let a service own the agent.
- name: production
  min_assurance: passkey
  break_glass: [dev-approver] # can approve alone; another person must review it afterwards
  steps:
    - {eligible: [dev-owner, dev-approver], groups: [sre], approve: 2, timeout: 2h, remind: 30m}
