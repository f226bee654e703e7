package changereview

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/notify/channel"
)

// addendum lists an addendum's fields if it is a JSON object, and otherwise its text.
func (w *walker) addendum(data []byte) error {
	switch b := w.event.body.(type) {
	case *outbox.SetBody:
		return w.channelConfig(data)
	case *meterkind.InvoiceBody:
		return w.invoice(b, data)
	}
	var object map[string]any
	if json.Unmarshal(data, &object) != nil {
		w.add("Text", strings.ToValidUTF8(string(data), "\uFFFD"))
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		w.walk(fieldLabel(strings.ReplaceAll(key, "_", " ")), reflect.ValueOf(object).MapIndex(reflect.ValueOf(key)), unit{})
	}
	return nil
}

// channelConfig lists a channel's settings, and which secrets it has.
func (w *walker) channelConfig(data []byte) error {
	var c channel.Config
	if json.Unmarshal(data, &c) != nil {
		return fmt.Errorf("the configuration of a %s event is not valid", outbox.KindSet) // the cause could quote a secret
	}
	w.walk("", reflect.ValueOf(c.Settings), unit{})
	if u, err := url.Parse(c.Secrets.WebhookURL); err == nil && u.Host != "" {
		w.add("Host of the webhook", u.Host)
	}
	for f, value := range reflect.ValueOf(c.Secrets).Fields() {
		if !value.IsZero() {
			w.add(fieldLabel(f.Name), "(a secret, not shown or compared)")
		}
	}
	return nil
}

// invoice lists what the customer will read on the document.
func (w *walker) invoice(b *meterkind.InvoiceBody, data []byte) error {
	text, err := gzipbytes.Decompress(data, invoicing.MaxDocument)
	if err != nil {
		return err
	}
	inv, err := invoicing.Parse(text)
	if err != nil {
		return err
	}
	if inv.Hash() != b.SHA256 {
		return errors.New("its document is that of another invoice")
	}
	amount := func(name, amount string) { w.add(join("Document", name), amount+" "+inv.Currency) }
	if inv.Terms != nil {
		for _, fee := range inv.Terms.Fees {
			amount(fee.Name, fee.Amount)
		}
	}
	for _, item := range inv.Items {
		amount(item.Charge+", "+item.Units+" units", item.Amount)
	}
	for _, line := range inv.Lines {
		amount(line.Kind+" "+line.Name, line.Amount)
	}
	amount("Net", inv.Net)
	for _, tax := range inv.Taxes {
		amount(tax.Name+" "+tax.Percent+"%"+tax.Note(), tax.Amount)
	}
	if parts := inv.Departures(); len(parts) > 0 {
		w.add(join("Document", "Departs from the stored terms"), strings.Join(parts, ", "))
	}
	details := inv.Details
	details.Salt = "" // it is random
	w.walk("Document", reflect.ValueOf(details), unit{})
	return nil
}
