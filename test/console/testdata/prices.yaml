id: standard
currency: USD
effective: 2026-01-01
charges:
  - {id: large, meter: llm_tokens_input, where: {model: [large]}, tiers: [{price: 3, per: 1_000_000}]}
  - {id: small, meter: llm_tokens_input, where: {model: [small]}, tiers: [{price: 0.15, per: 1_000_000}]}
  - {id: searches, meter: searches, tiers: [{up_to: 100, price: 0.10}, {price: 0.01}]}
