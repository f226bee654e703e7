package price

// CheckOverage reports the first thing that is wrong in tiers of overage, as a *BookError.
func CheckOverage(tiers []Tier) error {
	var c checker
	if len(tiers) > 0 {
		c.tiers("overage", tiers)
	}
	return c.err
}

// Overage prices money beyond a commitment by checked tiers that multiply it; without any, it costs what it is.
func Overage(tiers []Tier, over Decimal) (Decimal, error) {
	if len(tiers) == 0 || over.Sign() <= 0 {
		return over, nil
	}
	// The explanation is about units, so this rating's is left out; the caller notes one line.
	r := &rating{charge: &Charge{ID: "overage", Meter: "overage"}}
	priced, err := r.graduated(tiers, []span{{to: over, charged: over}})
	if err != nil {
		return Decimal{}, err
	}
	flat, err := r.entered(tiers, over)
	if err != nil {
		return Decimal{}, err
	}
	return priced.Add(flat), nil
}
