// Package textid lets gRPC requests carry IDs in the text form that the CLI prints.
//
// A request opts in by declaring a string field NAME_text beside the bytes field NAME.
package textid

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const suffix = "_text"

// Resolve decodes each text ID of a request, and of its usage records, into its bytes field and
// clears the text, so later code sees a single form. It fails if a text ID is malformed or the two
// forms differ. It reads no state, so its errors are safe to return before authorization.
func Resolve(request any) error {
	if record, ok := request.(*cretov1.RecordRequest); ok {
		for i, u := range record.GetUsage() {
			if u.GetAccountText() == "" { // reflection is slow for a large batch
				continue
			}
			if err := Resolve(u); err != nil {
				return fmt.Errorf("usage[%d]: %w", i, err)
			}
		}
	}
	message, ok := request.(proto.Message)
	if !ok {
		return nil
	}
	m := message.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		text := fields.Get(i)
		name, ok := strings.CutSuffix(string(text.Name()), suffix)
		if !ok || !m.Has(text) {
			continue
		}
		target := fields.ByName(protoreflect.Name(name))
		if target == nil || target.Kind() != protoreflect.BytesKind {
			continue
		}
		value, err := decodeField(m, text, target)
		if err != nil {
			return err
		}
		if m.Has(target) && !m.Get(target).Equal(value) {
			return fmt.Errorf("%s and %s have different IDs; set only one of them", name, text.Name())
		}
		m.Set(target, value)
		m.Clear(text)
	}
	return nil
}

// DefaultTenant gives a request whose tenant field is empty the tenant of an agent's, a service's
// or a login's token. Call it after [Resolve]. The guard still checks the token.
func DefaultTenant(request any, token []byte) {
	r, ok := request.(interface {
		proto.Message
		GetTenant() []byte
	})
	if !ok || len(r.GetTenant()) > 0 {
		return
	}
	if tenant, _, ok := registry.ParseToken(string(token)); ok {
		m := r.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("tenant"), protoreflect.ValueOfBytes(tenant[:]))
	}
}

func decodeField(m protoreflect.Message, text, target protoreflect.FieldDescriptor) (protoreflect.Value, error) {
	if !text.IsList() {
		id, err := parse(text.Name(), m.Get(text).String())
		return protoreflect.ValueOfBytes(id), err
	}
	texts, ids := m.Get(text).List(), m.NewField(target)
	for i := range texts.Len() {
		id, err := parse(text.Name(), texts.Get(i).String())
		if err != nil {
			return protoreflect.Value{}, err
		}
		ids.List().Append(protoreflect.ValueOfBytes(id))
	}
	return ids, nil
}

func parse(field protoreflect.Name, text string) ([]byte, error) {
	if field == "link_id"+suffix {
		id, err := nhi.ParseLinkID(text)
		if err != nil {
			return nil, fmt.Errorf("%s %.80q is not a link ID; use the 64 hexadecimal digits that the CLI prints", field, text)
		}
		return id[:], nil
	}
	id, err := nhi.ParseID(text)
	if err != nil {
		return nil, fmt.Errorf("%s %.80q is not an ID; use the 26 letters and digits that the CLI prints", field, text)
	}
	return id[:], nil
}
