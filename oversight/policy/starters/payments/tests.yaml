# Run with: creto policy test
tests:
  - name: 100 euros need no approval
    operation: pay
    resource: invoice:7
    parameters: {amount: 10000, currency: EUR}
    expect: allow

  - name: one cent more needs a manager
    operation: pay
    resource: invoice:7
    parameters: {amount: 10001, currency: EUR}
    expect: approval
    chains: [manager]

  - name: 5,000 euros need a manager
    operation: pay
    resource: invoice:7
    parameters: {amount: 500000, currency: EUR}
    expect: approval
    chains: [manager]

  - name: one cent more needs finance
    operation: pay
    resource: invoice:7
    parameters: {amount: 500001, currency: EUR}
    expect: approval
    chains: [finance]

  - name: nobody can approve more than 100,000 euros
    operation: pay
    resource: invoice:7
    parameters: {amount: 10000001, currency: EUR}
    expect: deny
    rules: [at-most-100000-euros]

  - name: a negative amount is denied
    operation: pay
    resource: invoice:7
    parameters: {amount: -1, currency: EUR}
    expect: deny
    rules: [positive-amounts]

  - name: other currencies are denied
    operation: pay
    resource: invoice:7
    parameters: {amount: 100, currency: GBP}
    expect: deny
    rules: [euros-only]

  - name: an amount that is not an integer is denied
    operation: pay
    resource: invoice:7
    parameters: {amount: "99.50", currency: EUR}
    expect: error

  - name: questions reach a manager
    operation: ask
    resource: invoice:7
    parameters: {question: "Is this invoice a duplicate?"}
    expect: approval
    chains: [manager]
