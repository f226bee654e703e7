# Run with: creto policy test
tests:
  - name: staging needs no approval
    operation: change.deploy
    resource: service:api
    parameters: {environment: staging}
    expect: allow

  - name: production needs two people
    operation: change.deploy
    resource: service:api
    parameters: {environment: production}
    expect: approval
    chains: [production]

  - name: an unknown environment counts as production
    operation: change.migrate
    resource: service:api
    parameters: {environment: prod-eu}
    expect: approval

  - name: so does a missing one
    operation: change.deploy
    resource: service:api
    expect: approval

  - name: sub-agents cannot change production
    operation: change.deploy
    resource: service:api
    parameters: {environment: production}
    chain_depth: 1
    expect: deny
    rules: [no-sub-agents-in-production]

  - name: sub-agents can change staging
    operation: change.deploy
    resource: service:api
    parameters: {environment: staging}
    chain_depth: 1
    expect: allow
