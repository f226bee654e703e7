package meter

import (
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		accountCreated{},
		accountView{},
		budgetChange{},
		budgetView{},
		closedView{},
		correctedView{},
		reversalView{},
		counterView{},
		leaseView{},
		meterView{},
		meterFilter{},
		meterRow{},
		chargedView{},
		delegatedRow{},
		spentView{},
		asOf{},
		chargeCost{},
		accountCost{},
		linkCost{},
		proofView{},
		raiseView{},
		raisedView{},
		creditView{},
		creditedView{},
		shareView{},
		sharedView{},
		enforcerRow{},
		usageRow{},
		watchedView{},
		refusedView{},
		thresholdView{},
		usedRow{},
	)
}
