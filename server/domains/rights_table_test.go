package domains

// A rightsRow says who can sign a kind in a strict tenant. The body is JSON as package body
// reads it; see populate for the $VARIABLES. It acts on things that belong to somebody else.
//
// who lists the signers that are not refused as unauthorized: ROLE for a human and a service with
// only that role, human:ROLE or service:ROLE for one of them, and "wildcard" for an agent whose
// delegation from a person without roles covers every action. "none" is the absence of roles, and
// "opted-in" is a tenant admin after the authority has signed admin.tenant.delegate.
type rightsRow struct{ who, body string }

const (
	nobody   = ""
	admins   = "tenant-admin"
	optedIn  = "opted-in"
	deputies = "opted-in registrar"
	workers  = "tenant-admin developer agent wildcard"
	voters   = "human:tenant-admin human:approver human:member"
	billers  = "human:tenant-admin human:billing"
	anybody  = "none security tenant-admin billing developer approver auditor agent inference registrar member finance investigator wildcard"
)

// systemKinds belong in the system log, where no identity of a tenant can sign.
var systemKinds = []string{
	"admin.act", "admin.finalize", "admin.join_token.add", "admin.join_token.redeem", "admin.kek.rotate", "admin.log_key.add",
	"admin.log_key.retire", "admin.member", "admin.min_suite", "admin.node.add", "admin.node.remove", "admin.retention.terms",
	"admin.tenant.create", "admin.tenant.limits", "admin.tz", "admin.update.accept", "admin.update.enroll", "node.diverged",
	"time.anchor", "time.clear", "time.dissent",
}

// hiddenKinds refuse with not_found, so that a signer cannot learn which sandboxes exist.
var hiddenKinds = []string{"attestation.sandbox", "sandbox.bind", "sandbox.budget", "sandbox.extend", "sandbox.kill", "sandbox.sample", "sandbox.token", "sandbox.usage"}

var rightsTable = map[string]rightsRow{
	"admin.archive.loss":      {optedIn, `{"ranges":[{"class":1,"from":0,"to":1}]}`},
	"admin.erase.subject":     {nobody, `{"subject":$OWNER}`},
	"admin.erase.tenant":      {nobody, `{"tenant":$TENANT}`},
	"admin.hold.release":      {nobody, `{"id":$NEW}`},
	"admin.hold.set":          {nobody, `{"id":$NEW,"reason":"x"}`},
	"admin.read_token.add":    {optedIn, `{"token":$DIGEST,"roles":"hex:07","expires":$SOON}`},
	"admin.read_token.remove": {optedIn, `{"token":$DIGEST}`},
	"admin.retention.set":     {nobody, `{"classes":[]}`},
	"admin.role.set":          {admins, `{"id":$OWNER,"roles":"hex:06"}`},
	"admin.tenant.delegate":   {nobody, `{"delegated":true}`},
	"admin.tenant.strict":     {admins, `{"strict":true}`},

	"admin.tenant.member_default": {admins, `{"enabled":true}`},
	"admin.tenant.two_admins":     {nobody, `{"enabled":true}`},

	"access.agent":       {nobody, `{"human":$OWNER,"agent":$NEW,"account":$NEW}`},
	"access.end_login":   {nobody, `{"human":$OWNER,"login":$DIGEST}`},
	"access.person":      {nobody, `{"human":$NEW,"subject":$DIGEST,"rule":"g"}`},
	"access.group_roles": {optedIn, `{}`},
	"access.role_token":  {nobody, `{"human":$OWNER,"token":$DIGEST,"roles":"hex:07"}`},
	"access.profile":     {nobody, `{"human":$OWNER}`},
	"access.rules":       {optedIn, `{}`},
	"access.scim_group":  {nobody, `{"group":$NEW,"name":"g"}`},
	"access.scim_link":   {nobody, `{"human":$OWNER,"subject":$DIGEST}`},
	"access.scim_member": {nobody, `{"human":$OWNER,"group":$NEW}`},
	"access.scim_user":   {nobody, `{"human":$OWNER,"user_name":$DIGEST}`},
	"access.sign_out":    {nobody, `{"token":$DIGEST}`},
	"access.token":       {nobody, `{"human":$OWNER,"agent":$SPARE,"token":$DIGEST,"provider":"https://id.example.com"}`},

	"access.sender_token": {nobody, `{"human":$OWNER,"token":$DIGEST,"role":3}`},
	"change.accept":       {nobody, `{"request":1,"sender":$OWNER}`},
	"change.chunk":        {nobody, `{"request":1,"events":$DIGEST,"bytes":1}`},
	"change.part":         {nobody, `{"request":1,"total":1,"digests":[$DIGEST]}`},
	"change.close":        {nobody, `{"request":1,"state":"done"}`},
	"change.request":      {nobody, `{"sender":$OWNER,"plan":$DIGEST,"expires":$SOON}`},
	"change.second":       {nobody, `{"request":1,"head":$DIGEST}`},
	"change.settings":     {nobody, `{"enabled":true}`},

	"access.accept_agent":  {nobody, `{"human":$OWNER,"agent":$SPARE}`},
	"access.connect":       {nobody, `{"human":$OWNER,"server":"s"}`},
	"access.disconnect":    {nobody, `{"human":$OWNER,"server":"s"}`},
	"access.rotate_tokens": {nobody, `{"human":$OWNER,"server":"s","connection":1,"rotation":1,"sealed":"x"}`},

	"workload.bind":        {deputies, `{"name":"w","selector":{"issuer":"https://id.example.com","audience":"a","subject":"s"},"agent":$SPARE,"link":$SPARE_LINK,"actions":["usage"]}`},
	"workload.exchange":    {nobody, `{"name":"bound","index":$BINDING,"token":$DIGEST}`},
	"workload.job":         {nobody, `{"name":"bound","agent":$SPARE,"token":$DIGEST,"claims":$DIGEST}`},
	"approval.unchecked":   {nobody, `{}`},
	"supervision.gap":      {nobody, `{"agent":$SPARE,"type":"hook_missing"}`},
	"supervision.tools":    {nobody, `{"name":"wiki","address":"https://wiki.example.com","server":$DIGEST,"agent":$SPARE,"tools":[{"name":"search","content":$DIGEST}]}`},
	"access.read":          {nobody, `{"how":"search","reader":$SPARE}`},
	"control.statement":    {nobody, `{}`},
	"control.statement.v2": {nobody, `{}`},
	"setup.operator":       {nobody, `{"human":$TEAM,"instance":"0102030405060708"}`},
	"setup.two_admins":     {optedIn, `{"wanted":true}`},
	"setup.emergency":      {nobody, `{"reason":$DIGEST}`},
	"setup.finalize":       {optedIn, `{"level":1000}`},
	"setup.run":            {optedIn, `{"seen":1000000000,"record":$DIGEST}`},
	"workload.starters":    {optedIn, `{"name":"bound","required":true}`},
	"workload.unbind":      {deputies, `{"name":"bound"}`},

	"upstream.record": {nobody, `{"type":"provider"}`},
	"upstream.remove": {optedIn, `{"type":"provider","name":"p"}`},
	"upstream.set":    {optedIn, `{"type":"provider","name":"p","address":"https://models.example.com"}`},

	"identity.confirm":    {optedIn, `{"id":$SPARE}`},
	"identity.erase":      {nobody, `{"index":1}`},
	"identity.join":       {optedIn, `{"human":$OWNER,"other":$SPARE}`},
	"identity.register":   {deputies, `$REGISTER`},
	"identity.resume":     {deputies, `{"id":$SPARE,"reason":"x"}`},
	"identity.revoke":     {deputies, `{"id":$SPARE,"reason":"x"}`},
	"identity.rotate":     {nobody, `$ROTATE`},
	"identity.suspend":    {deputies, `{"id":$SPARE,"reason":"x"}`},
	"delegation.guard":    {anybody, `{"text":"@id(\"g\") forbid (principal, action, resource);"}`}, // stores a text that can only forbid
	"delegation.assign":   {deputies, `$ASSIGNED_LINK`},
	"delegation.register": {deputies, `$ROOT_LINK`},
	"delegation.subagent": {nobody, `{"name":"bound","agent":$NEW,"link":"hex:00"}`}, // a node signs it only for a token
	"delegation.revoke":   {deputies, `{"link":$SPARE_LINK}`},
	"token.create":        {deputies, `{"token":$DIGEST,"agent":$SPARE,"link":$SPARE_LINK,"actions":["usage"],"expires":$SOON}`},
	"token.revoke":        {deputies, `{"token":$TOKEN}`},

	"policy.publish":           {"human:tenant-admin", `$POLICY`},
	"approval.request":         {workers, `{"action":{"operation":"pay","resource":"r","parameters":"hex:7b7d","agent":$SELF,"run":""},"rendered":$DIGEST}`},
	"approval.cancel":          {"human:tenant-admin", `{"request":$REQUEST}`},
	"approval.claim":           {nobody, `{"request":$REQUEST,"action_digest":$ACTION}`},
	"approval.report":          {nobody, `{"request":$CLAIMED,"token":$FENCE,"result":1}`},
	"approval.comment":         {voters, `{"request":$REQUEST,"text":$DIGEST}`},
	"approval.decide":          {voters, `{"ballots":[{"request":$REQUEST,"action_digest":$ACTION,"request_digest":$SHOWN}],"choice":3}`},
	"approval.void":            {nobody, `{"request":$REQUEST}`},
	"approval.vote":            {voters, `{"request":$REQUEST,"choice":3,"action_digest":$ACTION,"request_digest":$SHOWN}`},
	"approval.withdraw":        {"human:*", `{"request":$REQUEST}`}, // only the signer's own vote
	"approval.review":          {voters + " human:security", `{"request":$UNKNOWN,"note":$DIGEST}`},
	"approval.standing":        {"human:approver human:member", `{"agent":$SPARE,"operation":"pay","resource":"r","uses":1,"duration":60000000000}`},
	"approval.standing.revoke": {"human:tenant-admin human:security", `{"grant":$STANDING}`},
	"oversight.stop":           {"human:tenant-admin human:security human:approver", `{"agent":$SPARE}`},
	"approver.away":            {"human:tenant-admin human:security", `{"human":$OWNER}`},
	"approver.confirm":         {nobody, `{"events":[$DIGEST]}`},
	"approver.enroll":          {nobody, `{"human":$OWNER,"subject":$DIGEST}`},
	"approver.invite":          {optedIn, `{"human":$OWNER,"secret":$DIGEST,"duration":60000000000}`},
	"approver.passkey.revoke":  {"human:tenant-admin human:security", `{"human":$OWNER,"passkey":1}`},
	"approver.session":         {nobody, `{"human":$OWNER,"token":$DIGEST,"duration":60000000000,"method":"passkey"}`},
	"approver.set":             {optedIn, `{"human":$OWNER,"groups":["g"]}`},
	"approver.signout":         {nobody, `{"token":$DIGEST}`},

	"budget.request": {nobody, `{"human":$OWNER,"raise":{"account":$TEAM,"meter":"tokens","period":"total","by":1,"until":1000000000}}`},
	"team.set":       {"human:tenant-admin", `{"account":$TEAM,"supervision":"enforce"}`},
	"team.managers":  {optedIn, `{"account":$TEAM,"managers":[$OWNER]}`},

	"channel.remove":  {admins, `{"name":"c"}`},
	"channel.set":     {admins, `{"name":"c","type":"webhook","config":$DIGEST}`},
	"channel.test":    {admins, `{"name":"c"}`},
	"checkpoint.mail": {nobody, `{"to":[$OWNER]}`},
	"expiry.digest":   {nobody, `{"time":1,"groups":[{"kind":"agent","stage":"1d","count":1,"members":["hex:00000000000000000000000000000001"],"ends":[1]}]}`},
	"outbox.callback": {nobody, `{"digest":$DIGEST}`},
	"outbox.sent":     {nobody, `{"channel":"c","take":1,"results":[{"message":$MESSAGE}]}`},
	"outbox.take":     {nobody, `{"channel":"c","messages":[$MESSAGE]}`},

	"usage":                  {workers + " billing", `{"1":{"tokens":1}}`},
	"usage.external":         {workers + " billing", `{"external":$DIGEST,"quantities":{"tokens":1}}`}, // for the root account
	"usage.import":           {optedIn, `{"key":$DIGEST,"time":1,"quantities":{"tokens":1}}`},
	"usage.reverse":          {optedIn, `{"index":$USAGE,"reason":"x"}`},
	"quota.reserve":          {workers + " billing", `{"meter":"tokens","want":1}`},
	"quota.settle":           {nobody, `{"lease":$LEASE,"amount":1,"from":0,"to":1}`},
	"quota.close":            {nobody, `{"lease":$LEASE,"spent":0}`},
	"quota.writeoff":         {optedIn, `{"lease":$LEASE,"spent":0}`},
	"quota.release":          {optedIn, `{"lease":$LEASE}`},
	"quota.renumber":         {optedIn, `{}`},
	"quota.correct":          {optedIn, `{"account":$TEAM,"meter":"tokens","period":5,"start":0,"excess":1,"reason":"x"}`},
	"quota.account":          {optedIn, `{"id":$NEW,"parent":$TEAM,"type":"team"}`},
	"quota.account.close":    {optedIn, `{"account":$TEAM,"reopen":true}`},
	"quota.account.customer": {nobody, `{"id":$NEW,"parent":$TEAM,"type":"customer"}`}, // a node signs it only for a token
	"quota.account.move":     {optedIn, `{"account":$TEAM,"parent":$ORG}`},
	"quota.account.rename":   {optedIn, `{"account":$TEAM}`},
	"quota.grant":            {optedIn, `{"account":$TEAM,"meter":"tokens","period":5,"amount":1,"reason":"x"}`},
	"quota.raise":            {optedIn, `{"account":$TEAM,"meter":"tokens","period":5,"by":1,"until":$SOON,"reason":"x"}`},
	"quota.set":              {optedIn, `{"account":$TEAM,"meter":"tokens","period":5,"limit":2000,"mode":1}`},
	"quota.share":            {optedIn, `{"account":$ORG,"meter":"tokens","period":5,"for":$TEAM,"amount":1}`},
	"inference.reserve":      {nobody, `$CALL_BODY`}, // a gateway signs it only for a token
	"inference.settle":       {nobody, `{"call":$CALL}`},
	"inference.progress":     {"inference", `{"replica":"hex:0000000000000000","calls":[{"call":$CALL}]}`},
	"inference.resolve":      {optedIn + " human:billing", `{"call":$CALL,"reason":"x"}`},
	"inference.reconcile":    {billers + " opted-in", `{"from":1,"to":2,"log_size":0,"files":1,"digests":[$DIGEST],"findings":$DIGEST}`},

	"meter.define":        {optedIn, `{"name":"m","version":1,"unit":"u","scale":0,"aggregation":1}`},
	"meter.retire":        {optedIn, `{"name":"m","version":1}`},
	"customer.assign":     {optedIn, `{"external":$DIGEST,"subscription":$NEW}`},
	"customer.set":        {optedIn, `{"id":$NEW,"account":$TEAM,"currency":"USD"}`},
	"customer.terms":      {billers, `{"customer":$NEW,"version":1}`},
	"plan.set":            {optedIn, `{"name":"p","version":1,"currency":"USD","months":1}`},
	"subscription.cancel": {optedIn, `{"subscription":$NEW,"change":1}`},
	"subscription.pause":  {optedIn, `{"subscription":$NEW,"change":1}`},
	"subscription.resume": {optedIn, `{"subscription":$NEW,"change":1}`},
	"subscription.set":    {optedIn, `{"id":$NEW,"customer":$NEW,"plan":"p","account":$TEAM,"change":1}`},
	"book.activate":       {billers, `{"sha256":$BOOK,"id":"list","currency":"USD","effective":$SOON}`},
	"book.mark":           {billers, `{"sha256":$BOOK,"id":"list","sales":true}`},
	"inference.reprice":   {nobody, `{"end":1}`},
	"book.propose":        {billers, `{"sha256":$DIGEST,"id":"b","currency":"USD","effective":$SOON}`},
	"book.reject":         {billers, `{"sha256":$BOOK,"id":"list","currency":"USD","effective":$SOON}`},
	"book.store":          {billers, `{"sha256":$BOOK,"part":0,"parts":1,"text":"hex:7b7d"}`},
	"fund.close":          {billers + " opted-in", `{"fund":$NEW,"reason":"x"}`},
	"fund.open":           {billers + " opted-in", `{"id":$NEW,"customer":$NEW,"type":1,"name":"f","amount":1}`},
	"fund.topup":          {billers + " opted-in", `{"fund":$NEW,"amount":1}`},
	"invoice.collect":     {billers + " opted-in", `{"number":"INV-1"}`},
	"invoice.credit":      {billers + " opted-in", `{"invoice":"INV-1","amount":1,"reason":"x"}`},
	"invoice.dispute":     {billers + " opted-in", `{"number":"INV-1","reason":"x"}`},
	"invoice.issue":       {billers + " opted-in", `{"sha256":$DIGEST,"customer":$NEW,"from":1,"to":2,"first":0,"end":1,"book":$BOOK,"currency":"USD","total":1}`},
	"invoice.pay":         {billers + " opted-in", `{"number":"INV-1"}`},
	"invoice.void":        {billers + " opted-in", `{"number":"INV-1","reason":"x"}`},
	"restore.change":      {nobody, `{"class":"note","text":"x"}`},
	"restore.review":      {optedIn, `{"restore":1}`},
	"restore.coverage":    {optedIn, `{"from":1,"through":2}`},
	"restore.number":      {optedIn, `{"number":"INV-000001"}`},
	"restore.usage":       {optedIn, `{"events":[]}`},
	"stripe.batch":        {nobody, `{"from":0,"to":1}`},
	"stripe.cancel":       {optedIn, `{"batch":1,"reason":"x"}`},
	"stripe.customer":     {optedIn, `{"customer":$NEW,"stripe":"cus_1"}`},
	"stripe.entitled":     {nobody, `{"customer":$NEW,"asked":1}`},
	"stripe.notice":       {nobody, `{"id":"evt_1"}`},
	"stripe.payer":        {billers + " opted-in", `{"customer":$NEW,"stripe":"cus_1"}`},
	"stripe.payment":      {nobody, `{"number":"INV-1","version":1,"state":{"status":"failed"}}`},
	"stripe.refresh":      {nobody, `{"id":"evt_1","intent":"pi_1"}`},
	"stripe.resolve":      {optedIn, `{"leaf":1,"reason":"x"}`},
	"stripe.sent":         {nobody, `{"batch":1}`},
	"stripe.set":          {optedIn, `{}`},

	"sandbox.claim":           {workers, `{"template":"t","command":["/x"],"class":1,"limits":{"wall":1000000000,"memory":268435456},"ttl":60000000000}`},
	"sandbox.create":          {workers, `{"template":"t","timeout":60000000000,"wait":60000000000,"network":"none"}`},
	"sandbox.extend":          {nobody, `{"claim":$SANDBOX,"timeout":60000000000}`},
	"sandbox.kill":            {admins, `{"claim":$SANDBOX}`},
	"sandbox.stop":            {nobody, `{"claim":$SANDBOX,"human":$OWNER}`},
	"sandbox.template":        {admins, `$TEMPLATE`},
	"sandbox.budget":          {nobody, `{"claim":$SANDBOX,"budget":"5 USD"}`},
	"sandbox.template.budget": {admins, `{"name":"t","max":"5 USD"}`},
	"sandbox.template.remove": {admins, `{"name":"other"}`},
	"sandbox.bind":            {nobody, `{"claim":$SANDBOX,"instance":"hex:01010101010101010101010101010101","statement":"hex:01"}`},
	"sandbox.node":            {nobody, `{"node":$SELF,"classes":"hex:01","templates":[{"name":"t","rootfs":$DIGEST}],"capacity":1,"ttl":60000000000}`},
	"sandbox.offer":           {nobody, `{"classes":"hex:02","capacity":1,"ttl":60000000000,"lease":60000000000}`},
	"sandbox.sample":          {nobody, `{"claim":$SANDBOX,"sequence":1}`},
	"sandbox.token":           {nobody, `{"claim":$SANDBOX,"token":$DIGEST}`},
	"sandbox.usage":           {nobody, `$SANDBOX_USAGE`},
	"attestation.sandbox":     {nobody, `$ATTESTATION`},

	"mailbox.keys":    {workers, `{"generation":1,"identity":$DIGEST,"signed":{"dh":$DIGEST,"kem":$KEM}}`},
	"message.prekeys": {workers, `{"identity":$DIGEST,"keys":[{"dh":$DIGEST,"kem":$KEM}]}`},
	"message.open":    {workers, `{"to":$OWNER,"keys":1}`},
	"message.send":    {workers, `{"to":$OWNER,"session":1,"sequence":1,"size":100,"ttl":60,"commitment":$DIGEST}`},
	"message.ack":     {anybody, `{"read":[1]}`},  // only in the signer's own mailbox
	"message.close":   {anybody, `{"session":1}`}, // only the signer's own sessions
}
