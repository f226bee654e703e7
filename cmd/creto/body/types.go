package body

import (
	"maps"
	"reflect"
	"slices"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/access/workload"
	"github.com/creto-systems/creto/internal/oversight/expiry"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// bodies has a value of the type that each kind's body decodes into.
var bodies = map[string]any{
	registry.KindAssignLink:   registry.AssignLinkBody{},
	registry.KindConfirm:      registry.ConfirmBody{},
	ledger.KindTenantDelegate: ledger.TenantDelegateBody{},
	registry.KindRegister:     registry.RegisterBody{},
	registry.KindRotate:       registry.RotateBody{},
	registry.KindSuspend:      registry.StatusBody{},
	registry.KindResume:       registry.StatusBody{},
	registry.KindRevoke:       registry.StatusBody{},
	registry.KindErase:        registry.EraseBody{},
	registry.KindRegisterLink: registry.RegisterLinkBody{},
	registry.KindRevokeLink:   registry.RevokeLinkBody{},
	registry.KindGuard:        registry.GuardBody{},
	registry.KindMinSuite:     registry.MinSuiteBody{},
	registry.KindTokenCreate:  registry.TokenCreateBody{},
	registry.KindTokenRevoke:  registry.TokenRevokeBody{},

	access.Rules:   access.RulesBody{},
	access.Person:  access.PersonBody{},
	access.Agent:   access.AgentBody{},
	access.Token:   access.TokenBody{},
	access.SignOut: access.SignOutBody{},

	workload.KindBind:     workload.BindBody{},
	workload.KindUnbind:   workload.UnbindBody{},
	workload.KindExchange: workload.ExchangeBody{},

	ledger.KindAct:             ledger.ActBody{},
	ledger.KindAnchor:          ledger.AnchorBody{},
	ledger.KindConflict:        ledger.ConflictBody{},
	ledger.KindDissent:         ledger.DissentBody{},
	ledger.KindDiverged:        ledger.DivergedBody{},
	ledger.KindEraseSubject:    ledger.EraseSubjectBody{},
	ledger.KindEraseTenant:     ledger.EraseTenantBody{},
	ledger.KindErased:          ledger.ErasedBody{},
	ledger.KindFinalize:        ledger.FinalizeBody{},
	ledger.KindGenesis:         ledger.Genesis{},
	ledger.KindHoldRelease:     ledger.HoldBody{},
	ledger.KindHoldSet:         ledger.HoldBody{},
	ledger.KindJoinTokenAdd:    ledger.JoinTokenBody{},
	ledger.KindJoinTokenRedeem: ledger.JoinRedeemBody{},
	ledger.KindLogKeyAdd:       verify.LogHandover{},
	ledger.KindLogKeyRetire:    verify.LogRetirement{},
	ledger.KindKEKRotate:       ledger.KEKBody{},
	ledger.KindKEKRotated:      ledger.KEKRotatedBody{},
	ledger.KindMember:          ledger.MemberBody{},
	ledger.KindNodeAdd:         ledger.NodeAddBody{},
	ledger.KindNodeRemove:      ledger.NodeRemoveBody{},
	ledger.KindPruned:          ledger.PrunedBody{},
	ledger.KindReadTokenAdd:    ledger.ReadTokenBody{},
	ledger.KindReadTokenRemove: ledger.ReadTokenBody{},
	ledger.KindRecovered:       ledger.SignedContinuation{},
	ledger.KindTenantRestored:  ledger.Restore{},
	ledger.KindRestored:        ledger.SignedContinuation{},
	ledger.KindRetentionSet:    ledger.RetentionBody{},
	ledger.KindRetentionTerms:  ledger.TermsBody{},
	ledger.KindRoleSet:         ledger.RoleSetBody{},
	ledger.KindSkipped:         ledger.Skip{},
	ledger.KindSkippedSigned:   ledger.SignedSkip{},
	ledger.KindTenantCreate:    ledger.TenantCreateBody{},
	ledger.KindTenantStrict:    ledger.TenantStrictBody{},
	ledger.KindTenantLimits:    ledger.TenantLimitsBody{},
	ledger.KindTimeClear:       ledger.TimeClearBody{},
	ledger.KindTimeTaint:       ledger.TaintBody{},
	ledger.KindVersion:         ledger.VersionBody{},
	ledger.KindVoid:            ledger.VoidBody{},
	timecert.KindTime:          timecert.Certificate{},

	meter.Account:            meter.AccountBody{},
	meter.BookActivate:       meter.BookBody{},
	meter.BookPropose:        meter.BookBody{},
	meter.BookStore:          meter.BookTextBody{},
	meter.CallReserve:        meter.CallReserveBody{},
	meter.CallResolve:        meter.CallSettleBody{},
	meter.CallResolved:       meter.CallSettleBody{},
	meter.CallSettle:         meter.CallSettleBody{},
	meter.Close:              meter.CloseBody{},
	meter.CloseAccount:       meter.CloseAccountBody{},
	meter.Correct:            meter.CorrectBody{},
	meter.Credit:             meter.CreditBody{},
	meter.CustomerAssign:     meter.AssignBody{},
	meter.CustomerSet:        meter.CustomerBody{},
	meter.ExternalUsage:      meter.ExternalUsageBody{},
	meter.FundClose:          meter.FundCloseBody{},
	meter.FundOpen:           meter.FundBody{},
	meter.FundTopUp:          meter.TopUpBody{},
	meter.ImportUsage:        meter.ImportBody{},
	meter.InvoiceCredit:      meter.CreditNoteBody{},
	meter.InvoiceDispute:     meter.MoveBody{},
	meter.InvoiceIssue:       meter.InvoiceBody{},
	meter.InvoiceCollect:     meter.CollectBody{},
	meter.InvoicePay:         meter.MoveBody{},
	meter.InvoiceVoid:        meter.MoveBody{},
	meter.LeaseExpired:       meter.LeaseExpiry{},
	meter.MeterDefine:        meter.MeterBody{},
	meter.MeterRetire:        meter.RetireBody{},
	meter.MoveAccount:        meter.MoveAccountBody{},
	meter.PlanSet:            meter.PlanBody{},
	meter.Raise:              meter.RaiseBody{},
	meter.Reserve:            meter.ReserveBody{},
	meter.Reverse:            meter.ReverseBody{},
	meter.Set:                meter.QuotaBody{},
	meter.Settle:             meter.SettleBody{},
	meter.Share:              meter.ShareBody{},
	meter.StripeBatch:        meter.StripeBatchBody{},
	meter.StripeCancel:       meter.StripeCancelBody{},
	meter.StripeCustomer:     meter.StripeCustomerBody{},
	meter.StripeEntitled:     meter.StripeEntitledBody{},
	meter.StripePayer:        meter.StripeCustomerBody{},
	meter.StripePayment:      meter.StripePaymentBody{},
	meter.StripeRefresh:      meter.StripeRefreshBody{},
	meter.StripeNotice:       meter.StripeNoticeBody{},
	meter.StripeResolve:      meter.StripeResolveBody{},
	meter.StripeSent:         meter.StripeSentBody{},
	meter.StripeSet:          meter.StripeSetBody{},
	meter.SubscriptionCancel: meter.StandingBody{},
	meter.SubscriptionPause:  meter.StandingBody{},
	meter.SubscriptionResume: meter.StandingBody{},
	meter.SubscriptionSet:    meter.SubscriptionBody{},
	meter.ThresholdReached:   meter.Threshold{},
	meter.Usage:              usage{},
	meter.WriteOff:           meter.CloseBody{},
	meter.Zone:               meter.ZoneBody{},

	oversight.Cancel:    oversight.RefBody{},
	oversight.Claim:     oversight.ClaimBody{},
	oversight.Denied:    oversight.Resolution{},
	oversight.Escalated: oversight.Resolution{},
	oversight.Expired:   oversight.Resolution{},
	oversight.Granted:   oversight.Grant{},
	oversight.Lapsed:    oversight.Resolution{},
	oversight.Publish:   oversight.PublishBody{},
	oversight.Report:    oversight.ReportBody{},
	oversight.Request:   oversight.RequestBody{},
	oversight.Unknown:   oversight.Resolution{},
	oversight.Vote:      oversight.VoteBody{},
	oversight.Withdraw:  oversight.RefBody{},

	oversight.Confirm:        oversight.ConfirmBody{},
	oversight.Away:           oversight.AwayBody{},
	oversight.Comment:        oversight.CommentBody{},
	oversight.Decide:         oversight.DecideBody{},
	oversight.Enroll:         oversight.EnrollBody{},
	oversight.Invite:         oversight.InviteBody{},
	oversight.Review:         oversight.ReviewBody{},
	oversight.RevokePasskey:  oversight.RevokePasskeyBody{},
	oversight.RevokeStanding: oversight.RevokeStandingBody{},
	oversight.Session:        oversight.SessionBody{},
	oversight.SetApprover:    oversight.ApproverBody{},
	oversight.SignOut:        oversight.SignOutBody{},
	oversight.Standing:       oversight.StandingBody{},
	oversight.Stop:           oversight.StopBody{},

	expiry.KindDigest: expiry.DigestBody{},

	outbox.KindCallback: outbox.CallbackBody{},
	outbox.KindRemove:   outbox.RemoveBody{},
	outbox.KindSent:     outbox.SentBody{},
	outbox.KindSet:      outbox.SetBody{},
	outbox.KindTake:     outbox.TakeBody{},
	outbox.KindTest:     outbox.TestBody{},

	update.KindAccept:   update.AcceptBody{},
	update.KindAccepted: update.Accepted{},
	update.KindEnroll:   update.EnrollBody{},
	update.KindEnrolled: update.Enrolled{},

	sandbox.Allocated: sandbox.Claimed{},
	sandbox.Claim:     sandbox.ClaimBody{},
	sandbox.Expired:   sandbox.Expiry{},
	sandbox.Node:      sandbox.NodeBody{},
	sandbox.NodeLost:  sandbox.NodeLoss{},
	sandbox.Report:    sandbox.ReportBody{},
	sandbox.Usage:     sandbox.UsageBody{},

	sandbox.Bind:           sandbox.BindBody{},
	sandbox.Create:         sandbox.CreateBody{},
	sandbox.Extend:         sandbox.ExtendBody{},
	sandbox.Gap:            sandbox.GapBody{},
	sandbox.Kill:           sandbox.KillBody{},
	sandbox.Offer:          sandbox.OfferBody{},
	sandbox.RemoveTemplate: sandbox.RemoveTemplateBody{},
	sandbox.Sample:         sandbox.SampleBody{},
	sandbox.Token:          sandbox.TokenBody{},
	sandbox.SetTemplate:    sandbox.TemplateBody{},

	message.Ack:     message.AckBody{},
	message.Close:   message.CloseBody{},
	message.Expired: message.ExpiredBody{},
	message.Keys:    message.KeysBody{},
	message.Open:    message.OpenBody{},
	message.Prekeys: message.PrekeysBody{},
	message.Send:    message.SendBody{},
}

// usage is how meter.UsageBody, which is read and written without reflection, looks in the log.
type usage struct {
	Quantities map[string]uint64 `cbor:"1,keyasint"`
	Lease      uint64            `cbor:"2,keyasint"`
	From       uint64            `cbor:"3,keyasint"`
	To         uint64            `cbor:"4,keyasint"`
	Dims       map[string]string `cbor:"5,keyasint"`
	Happened   bool              `cbor:"6,keyasint"`
}

// TypeOf returns the Go type of a kind's body, or nil for an unknown kind.
func TypeOf(kind string) reflect.Type { return reflect.TypeOf(bodies[kind]) }

// Kinds returns the kinds whose bodies this package knows, sorted.
func Kinds() []string { return slices.Sorted(maps.Keys(bodies)) }
