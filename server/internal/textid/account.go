package textid

import (
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// accountFields returns both forms of the account of a request that accepts a name, or nil. Only
// reads do: a write to an account that was just renamed would change another one.
func accountFields(request any) (id *[]byte, text *string) {
	switch r := request.(type) {
	case *cretov1.GetQuotaRequest:
		return &r.Account, &r.AccountText
	case *cretov1.GetBudgetRequest:
		return &r.Account, &r.AccountText
	}
	return nil, nil
}

// TakeAccountName removes and returns the account_text of a quota or budget read, unless it is an
// ID. Call it before [Resolve], and [SetAccount] once the caller is authorized. It reads no state.
func TakeAccountName(request any) (string, error) {
	id, text := accountFields(request)
	if text == nil || *text == "" {
		return "", nil
	}
	name := *text
	if _, err := nhi.ParseID(name); err == nil {
		return "", nil
	}
	if len(name) > names.MaxNameBytes {
		return "", fmt.Errorf("account_text has %d bytes, want at most %d", len(name), names.MaxNameBytes)
	}
	if len(*id) > 0 {
		return "", fmt.Errorf("account is set, and account_text is the name %.80q; set only one of them", name)
	}
	*text = ""
	return name, nil
}

// SetAccount sets the account of a request from which [TakeAccountName] has taken a name.
func SetAccount(request any, account nhi.ID) {
	id, _ := accountFields(request)
	*id = account[:]
}
