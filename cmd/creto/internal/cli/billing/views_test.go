package billing

import (
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		assignedView{},
		customerView{},
		heldRow{},
		payerView{},
		planRow{},
		feeView{},
		subscribed{},
		subscriptionView{},
		unassignedView{},
		bookView{},
		costView{},
		costItem{},
		costStep{},
		costRow{},
		unpricedUsage{},
		invoiceView{},
		stripeView{},
		featureView{},
		stripeCustomerView{},
		lineView{},
		problemView{},
		bookRow{},
		changeRow{},
		issuedRow{},
		creditRow{},
		collectRow{},
		rerateView{},
		paperView{},
		paperLine{},
		balanceLine{},
		fundRow{},
		fundView{},
		fundEntry{},
	)
}
