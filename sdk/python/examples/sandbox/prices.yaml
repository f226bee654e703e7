id: sandboxes
currency: USD
effective: 2026-01-01
charges:
  - {id: cpu, meter: sandbox_cpu_ns, unit: s, tiers: [{price: 0.05, per: 3600}]}
  - {id: time, meter: sandbox_wall_ns, unit: s, tiers: [{price: 0.01, per: 3600}]}
  - {id: memory, meter: memory_gib_seconds, unit: GiB.s, tiers: [{price: 0.02, per: 3600}]}
  - {id: egress, meter: egress_bytes, tiers: [{price: 0.09, per: 1_000_000_000}]}
