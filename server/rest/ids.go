package rest

import (
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Why the tenant "-" is none.
var (
	errNoTenant = errors.New(`tenant "-" requires an agent or service token; a read token does not identify a tenant`)
	errNoToken  = errors.New("missing or invalid token")
)

// texts are the parameters that are text whatever they look like, without case and underscores: a customer's id elsewhere may well be 64
// hexadecimal digits, and the name of a meter 26 letters.
var texts = map[string]bool{
	"about": true, "book": true, "cursor": true, "externalcustomerid": true, "externalsubscriptionid": true, "groupby": true, "kind": true, "meter": true, "meters": true, "name": true, "names": true, "number": true,
	"outcome": true, "state": true, "type": true, "whilestate": true, "window": true, "zone": true,
	"bookid": true, "buyer": true, "documents": true, "due": true, "note": true, "period": true, "seller": true, "series": true,
	"amount": true, "currency": true, "idempotencykey": true, "limit": true, "mode": true, "reason": true,
	"executionid": true, "fencingtoken": true, "memory": true, "operation": true, "parameters": true, "resource": true, "result": true, "run": true, "text": true,
	"client": true, "leaving": true, "where": true, "decision": true, "rule": true,
	"command": true, "directory": true, "isolation": true, "network": true, "path": true, "processid": true, "secrets": true, "template": true,
	"action": true, "digest": true, "image": true, "provenancebuilder": true, "uploadid": true, "dependsonsuite": true,
	"callid": true, "conversation": true, "groupvalues": true, "newidempotencykey": true, "operations": true, "session": true,
	"kinds": true, "newpath": true, "requestid": true, "transferid": true, "identitytokenserver": true, "hookclient": true,
	"model": true, "budget": true, "defaultbudget": true, "maxbudget": true,
	"humantext": true, "accounttext": true, "agenttext": true, "customertext": true, "linkidtext": true, "ownertext": true, "tenanttext": true,
}

func isText(parameter string) bool {
	return texts[strings.ToLower(strings.ReplaceAll(parameter[strings.LastIndexByte(parameter, '.')+1:], "_", ""))]
}

// named are the collections whose members have names and no ids.
var named = map[string]bool{"credit-notes": true, "invoices": true, "meters": true, "plans": true, "processes": true, "sandbox-templates": true}

const (
	tenantSegment  = 3 // "", v1, tenants, tenant
	accountSegment = 5 // then accounts, account
)

func hasTenant(parts []string) bool {
	return len(parts) > tenantSegment && parts[tenantSegment-1] == "tenants"
}

// pathTenant returns the tenant that a path names, or zero. The tenant "-" is the token's.
func pathTenant(path, token string) (nhi.ID, error) {
	parts := strings.Split(path, "/")
	if !hasTenant(parts) {
		return nhi.ID{}, nil
	}
	if parts[tenantSegment] != "-" {
		tenant, _ := nhi.ParseID(parts[tenantSegment]) // an invalid ID is refused later
		return tenant, nil
	}
	if tenant, _, ok := registry.ParseToken(token); ok {
		return tenant, nil
	}
	if strings.HasPrefix(token, tokentext.ReadPrefix) {
		return nhi.ID{}, errNoTenant
	}
	return nhi.ID{}, errNoToken
}

// rewrite turns the ids of a request's path and query, which people write as text, into what the translation to gRPC reads, and returns the
// tenant that the path names.
func rewrite(r *http.Request, token string) (tenant nhi.ID, err error) {
	if tenant, err = pathTenant(r.URL.Path, token); err != nil {
		return tenant, err
	}
	parts := strings.Split(r.URL.Path, "/")
	if hasTenant(parts) && parts[tenantSegment] == "-" {
		parts[tenantSegment] = tenant.String()
	}
	query := r.URL.Query()
	if name, ok := accountName(r.Method, parts); ok {
		query.Add("account_text", name)
		parts = append(parts[:accountSegment], "", parts[len(parts)-1])
	}
	for i := range parts {
		if i == 0 || !named[parts[i-1]] {
			parts[i] = asBytes(parts[i])
		}
	}
	r.URL.Path, r.URL.RawPath = strings.Join(parts, "/"), ""
	for name, values := range query {
		if isText(name) {
			continue
		}
		for i := range values {
			values[i] = asBytes(values[i])
		}
	}
	r.URL.RawQuery = query.Encode()
	return tenant, nil
}

// accountName returns the name or path of names that a read of quotas or budgets has in place of an
// account's ID, as in accounts/support%2Frefunds/quotas. The parts are decoded, so a path has several.
func accountName(method string, parts []string) (string, bool) {
	last := len(parts) - 1
	if method != http.MethodGet || last <= accountSegment || !hasTenant(parts) || parts[accountSegment-1] != "accounts" {
		return "", false
	}
	if parts[last] != "quotas" && parts[last] != "budgets" {
		return "", false
	}
	name := strings.Join(parts[accountSegment:last], "/")
	id, err := runtime.Bytes(asBytes(name))
	isID := err == nil && len(id) == len(nhi.ID{})
	return name, !isID && utf8.ValidString(name)
}

// asBytes returns base64 of an id or digest in text, and everything else as it is.
func asBytes(s string) string {
	if id, err := nhi.ParseID(s); err == nil {
		return base64.URLEncoding.EncodeToString(id[:])
	}
	if d, err := nhi.ParseLinkID(s); err == nil {
		return base64.URLEncoding.EncodeToString(d[:])
	}
	return s
}
