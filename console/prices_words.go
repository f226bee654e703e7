package console

import (
	"cmp"

	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/meter/price"
)

const maxPriceChanges = 500

// priceChange is a row of a proposal on the Prices page. No cell is empty.
type priceChange struct {
	Model, Item, Before, After string
	Effect                     string // of a change that is not a price
}

// describePriceChanges returns the rows of the first maxPriceChanges changes.
func describePriceChanges(changes []modelprice.Change) (rows []priceChange) {
	for _, c := range changes[:min(len(changes), maxPriceChanges)] {
		if c.Model == "" && c.Item == "approval" {
			rows = append(rows, describeApprovalChange(c))
			continue
		}
		rows = append(rows, priceChange{
			Model: cmp.Or(c.Model, "All"), Item: c.Item, Before: cmp.Or(c.Before, "Not set"), After: cmp.Or(c.After, "Removed"),
		})
	}
	return rows
}

func describeApprovalChange(c modelprice.Change) priceChange {
	const alone, second = "One admin alone", "A second person"
	row := priceChange{Model: "All", Item: "Who approves prices"}
	if c.After == price.OnePerson {
		row.Before = second
		row.After = alone
		row.Effect = "After this approval, one admin can change these prices without a second person."
	} else {
		row.Before = alone
		row.After = second
		row.Effect = "After this approval, each change to these prices needs a second person."
	}
	return row
}
