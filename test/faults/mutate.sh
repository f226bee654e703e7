#!/usr/bin/env bash
# Breaks one rule of the code after the other, in a scratch copy of the committed tree, and shows that the named test fails.
# usage: test/faults/mutate.sh [NAME…]   (all mutations by default)
#        test/faults/mutate.sh --places  (only says whether the place of each is there, once, in the working tree)
set -euo pipefail
cd "$(dirname "$0")/../.."
places=
if [[ ${1-} == --places ]]; then
	places=1
	shift
fi
# Vectors that stand beside the repository are not in the copy.
conformance=${CRETO_CONFORMANCE:-$(cd .. && pwd)/shared/conformance}
[[ -d $conformance ]] || conformance=
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# A test that hangs without its rule is killed, and leaves its files: here. Sandboxes enter as nobody.
export TMPDIR=$scratch/tmp
mkdir -m 1777 "$TMPDIR"
chmod 711 "$scratch"
if [[ -z $places ]]; then
	git archive HEAD | tar -x -C "$scratch"
	cd "$scratch"
fi
export CGO_ENABLED=0
[[ -z ${conformance-} ]] || export CRETO_CONFORMANCE=$conformance
survived=0 killed=0
only=" $* "

# mutation NAME PACKAGE TEST FILE FROM TO [IMPORT]: replaces FROM, which must stand in FILE exactly once, by TO.
mutation() {
	local name=$1 package=$2 test=$3 file=$4 from=$5 to=$6 import=${7:-}
	[[ $only == "  " || $only == *" $name "* ]] || return 0
	if [[ -n $places ]]; then
		if FROM=$from perl -0777 -ne 'BEGIN { $f = $ENV{FROM} } $n = () = /\Q$f\E/g; exit($n == 1 ? 0 : 1)' "$file"; then
			killed=$((killed + 1))
		else
			echo "BROKEN   $name: its place in $file is not there, or not once"
			survived=$((survived + 1))
		fi
		return 0
	fi
	cp "$file" "$scratch/original"
	if ! FROM=$from TO=$to perl -0777 -i -pe 'BEGIN { $f = $ENV{FROM}; $t = $ENV{TO} } $n = s/\Q$f\E/$t/g; END { exit($n == 1 ? 0 : 1) }' "$file"; then
		echo "BROKEN   $name: its place in $file is not there, or not once"
		survived=$((survived + 1))
		cp "$scratch/original" "$file"
		return
	fi
	if [[ -n $import ]] && ! grep -q "^	\"$import\"" "$file"; then
		sed -i "0,/^import (/s//import (\n\t\"${import//\//\\/}\"/" "$file"
	fi
	# Without optimization, the package compiles in half the time.
	if ! go test -c -vet=off -gcflags='-N -l -dwarf=false' -ldflags='-s -w' -o "$scratch/mutant" "$package" >"$scratch/out" 2>&1; then
		echo "BROKEN   $name: does not compile: $(head -3 "$scratch/out" | tr '\n' ' ')"
		survived=$((survived + 1))
	elif (cd "$package" && "$scratch/mutant" -test.failfast -test.timeout 90s -test.run "^($test)\$") >"$scratch/out" 2>&1; then
		echo "SURVIVED $name: $test of $package still passes"
		survived=$((survived + 1))
	else
		echo "killed   $name by $test: $(grep -m1 -E '_test.go:[0-9]+: |^panic: |^FAIL' "$scratch/out" | sed 's/^ *//' | cut -c1-150)"
		killed=$((killed + 1))
	fi
	cp "$scratch/original" "$file"
}

# --- rules of the transaction
mutation refusal-writes ./ledger TestWhatARefusalReturnsIsNotApplied ledger/events.go \
	$'	if accepted || d.KeepWrites {\n		effect.Writes' $'	if true {\n		effect.Writes'
mutation apply-reads-a-clock ./ledger 'TestReplayGivesTheSameStateHoweverCommandsAreBatched|TestStampsRiseWhateverIsProposed' ledger/apply.go \
	$'	a.next = proposed\n' $'	a.next = max(proposed, time.Now().UnixNano())\n' time
mutation handler-reads-a-clock ./meter 'TestLeaseOnTheLedger|TestOnTheLedger' meter/lease.go \
	'Expires: at.Time + ttl,' 'Expires: time.Now().UnixNano() + ttl,' time
mutation handler-iterates-a-map ./meter 'TestOnTheLedger|TestLeaseOnTheLedger|TestZoneOnTheLedger' meter/charges.go \
	$'	for i := range c.counters {\n		if k := &c.counters[i]; k.dirty {\n' \
	$'	all := make(map[int]bool)\n	for i := range c.counters {\n		all[i] = true\n	}\n	for i := range all {\n		if k := &c.counters[i]; k.dirty {\n'
mutation apply-iterates-a-map ./meter 'TestOnTheLedger|TestLeaseOnTheLedger' ledger/events.go \
	$'	for i := range d.Writes {\n		w := &d.Writes[i]\n		a.x.Key' \
	$'	all := make(map[int]bool)\n	for i := range d.Writes {\n		all[i] = true\n	}\n	for i := range all {\n		w := &d.Writes[i]\n		a.x.Key'
mutation id-row-is-lost ./ledger TestTlog23SameRequestIsAnsweredOnce ledger/events.go \
	$'leaf.Index)\n		a.x.Set(rkey, a.row)\n' $'leaf.Index)\n'
mutation runs-of-ids-are-new ./ledger/internal/store TestPrefetchChangesNoAnswer ledger/internal/store/txn.go \
	'n >= minRun && !t.storesAny(keys[0], keys[n-1])' 'n >= minRun'
mutation repeats-never-end ./consensus TestIdleLeaderRepeatsLittle consensus/repeats.go \
	'c.notice == n && time.Since(c.sent) < quiet' 'c.notice == n'
mutation stale-verdict-counts ./ledger 'TestVerdictOfOtherEpochsIsStale|TestEpochsThatAnEarlierEventOfTheCommandRaises' ledger/events.go \
	'verdict.Outcome == VerdictNone || verdict.Epochs != v.epochs' 'verdict.Outcome == VerdictNone'
mutation handler-writes-anywhere ./ledger TestHandlerThatExceedsWhatItDeclaredStopsTheNode ledger/events.go \
	'case !h.tables[w.Table]:' 'case !h.tables[w.Table] && w.Table == 0:'
mutation asks-need-no-authority ./ledger TestAskAndFactWhenAuthorityIsGone ledger/events.go \
	'		if !cites() {
' '		if false {
'
mutation stamps-repeat ./ledger TestStampsRiseWhateverIsProposed ledger/apply.go \
	'	if proposed <= a.meta.Last || proposed > timecert.MaxStamp {' '	if proposed < a.meta.Last || proposed > timecert.MaxStamp {'

mutation level-rises-unasked ./test/cluster TestRaft18 server/rpc_maintenance.go \
	'case v.GetSupportedLevel() < level:' 'case false:'
mutation level-rises-without-an-order ./ledger TestFinalize ledger/begin.go \
	' || len(c.Order) == 0 && a.meta.Active >= level.SignedFinalize {' ' {'
mutation unknown-level-is-passed-over ./ledger 'TestRaft19|TestActivate' ledger/begin.go \
	$'		return r, fmt.Errorf("active level rises to %d, this binary knows %d", c.Active, a.cfg.Level)\n' $'		return r, nil\n'

# --- edges
mutation operators-read-payloads ./nhi/authz/roles TestOperatorReadsNoPayloads nhi/authz/roles/roles.cedar \
	'forbid (principal in Role::"operator", action, resource is Tenant)' 'permit (principal in Role::"operator", action, resource is Tenant)'
mutation operators-read-commands ./server TestOperatorReadsNoCommands sandbox/rpc.go \
	'	if !payloads {' '	if false {'
mutation acts-are-not-recorded ./server TestEveryAdminActIsALeafFirst server/intercept.go \
	'methods[s.method].act != actRecord {' 'methods[s.method].act < 99 {'
mutation roles-do-not-bind-keys ./ledger TestAdminsActInTheirRoles ledger/roles.go \
	'	return RolesOf(v, signer).Has(need)' '	return RolesOf(v, signer).Has(need) || true'
mutation unknown-tenants-are-quick ./server TestRaft30NoTimingOracle server/auth.go \
	$'	h, ok, err = g.permits(ctx, r.action, on, look)\n' $'	if on == roles.Tenant && !g.exists(nhi.ID(raw)) {\n		return held{}, on, notFound()\n	}\n	h, ok, err = g.permits(ctx, r.action, on, look)\n'
mutation connections-outlive-svids ./server TestRaft32RotationUnderLoad server/peers.go \
	'old.address == address && old.svid == svid {' 'old.address == address {'
mutation raft-outlives-certificates ./server TestFault19CertificatesUnderLoad server/standing.go \
	$'		for _, c := range all {\n			if ended' $'		for _, c := range all[:0] {\n			if ended'
mutation slow-party-takes-all ./server/admission TestSlowPartyLeavesRoom server/admission/room.go \
	'share: max(bytes/2, largest),' 'share: max(bytes, largest),'
mutation rates-are-not-kept ./server/admission TestTenantRates server/admission/limiter.go \
	'	if wait > 0 {' '	if wait > 0 && l == nil {'

# --- time
mutation ceiling-is-not-kept ./ledger 'TestRaft26LeaderAnHourAhead' ledger/certify.go \
	$'	if a.next > ceiling {\n		a.next = ceiling\n' $'	if a.next > ceiling && false {\n		a.next = ceiling\n'
mutation floor-is-not-kept ./ledger 'TestFault12Clocks' ledger/certify.go \
	$'	a.next = max(proposed, c.Low)\n' $'	a.next = proposed\n'
mutation old-observations-count ./ledger 'TestFault12ReplayedObservations' ledger/certify.go \
	'	case o.Previous != a.time.hash:' '	case false:'
mutation observations-are-not-signed ./ledger 'TestFault12ReplayedObservations' ledger/certify.go \
	'	if timecert.VerifyObservation(pk, r.Statement, r.Signature) != nil {' '	if pk == nil {'
mutation moved-clocks-count ./ledger 'TestFault12ReplayedObservations' ledger/certify.go \
	'	case o.Status&timecert.Stepped != 0:' '	case false:'
mutation who-answers-is-a-majority ./ledger 'TestFault12Clocks' ledger/certify.go \
	'timecert.Agree(intervals, len(voters)/2+1)' 'timecert.Agree(intervals, len(intervals)/2+1)'
mutation certificates-outlive-their-term ./ledger 'TestStampsOfANewLeaderAreCarried' ledger/certify.go \
	'	if c.Term != a.entry.Term || a.time' '	if c.Term > a.entry.Term || a.time'
mutation wrong-clock-keeps-leading ./server 'TestRaft26LeaderClockAhead' server/timekeeper/keeper.go \
	'	case len(voters) < 2:' '	case len(voters) < 2 || true:'

# --- quotas, approvals
mutation room-forgets-what-is-open ./meter TestModel meter/counter.go \
	'addSat(c.open, c.counted)' 'c.counted'
mutation over-claims-take-all-room ./meter 'TestModel|TestOverClaimTakesNobodysRoom' meter/lease.go \
	'take = min(over, l.Granted-l.Taken)' 'take = over'
mutation over-claims-pass-limits ./meter 'TestModel|TestOverClaimNeverPassesALimit' meter/lease.go \
	'take = min(take, room)' ''
mutation expiry-returns-units ./meter 'TestModel|TestExpiryReturnsNothing' meter/lease.go \
	'func (s LeaseState) holdsUnits() bool { return s == LeaseOpen || s == LeaseExpired }' \
	'func (s LeaseState) holdsUnits() bool { return s == LeaseOpen }'
mutation sequence-numbers-settle-twice ./meter 'TestModel|TestReserveSettleClose|TestLeaseRules' meter/lease.go \
	'	l.Next = s.to
' ''
mutation self-approval ./oversight 'TestRaft29VoteRules|TestLinkDemandsOversight' oversight/decide.go \
	'	case r.excludes(v, human):
' '	case false && samePerson(v, human, r.Members...):
'
mutation claimed-twice ./oversight 'TestPath|TestClaimRules' oversight/claim.go \
	'	r.become(kind.StateClaimed, at.Time)
' ''
mutation another-action-is-claimed ./oversight 'TestClaimRules|TestPath' oversight/claim.go \
	'	case b.ActionDigest != r.Digest:
' '	case false:
'

# --- edge, signing, consensus, verification
mutation edge-trusts-signatures ./ledger/edge TestSubmitRefuses ledger/edge/check.go \
	'	if errors.Is(err, nhi.ErrBadSignature) {
		return nil, ErrUnauthenticated
	}
' '	if errors.Is(err, nhi.ErrBadSignature) {
		for _, p := range env.Payloads {
			ev, derr := nhi.DecodeEvent(p)
			if derr != nil {
				return nil, derr
			}
			events = append(events, ev)
		}
		err = nil
	}
'
mutation half-a-signature-is-enough ./nhi 'TestIdentity01CompositeVectors|TestIdentity02StrippedHalf|TestVectorsCompositeNegative|TestIdentity06MixAndMatch' nhi/key.go \
	'!p.ed.verify(m, sig[mldsa65SignatureSize:]) {' 'len(p.bytes) == 0 {'
mutation signs-another-root ./ledger/publish 'TestMarkSurvives|TestForkBeyondMark' ledger/publish/publisher.go \
	'	case head.Size == last.Size && head.Root != last.Root:' '	case head.Size == last.Size && head.Root != last.Root && false:'
mutation larger-witness-is-ignored ./ledger/witness TestTlog18WitnessIsAhead ledger/witness/submitter.go \
	'	if size <= sealed {' '	if size <= sealed || true {'
mutation dispute-needs-no-proof ./ledger TestDispute ledger/dispute.go \
	'if verifyRecord(pk, a.id, ts.ID, rec, position, payload) == nil {' 'if verifyRecord(pk, a.id, ts.ID, rec, position, payload) == nil && false {'
mutation prefix-counts-as-fork ./ledger/verify TestTlog08ForkEvidence ledger/verify/forkfile.go \
	'if *p.Prefix == first.Root {' 'if *p.Prefix == first.Root && false {'
mutation monitor-believes-anything ./ledger/monitor 'TestTlog08SplitView|TestForkIsCaughtAfterARestart' ledger/monitor/monitor.go \
	'if verify.VerifyConsistency(small.Size, large.Size, path, small.Root, large.Root) == nil {' 'if true {'
mutation mark-is-not-kept ./ledger/publish 'TestMarkSurvives|TestForkBeyondMark' ledger/publish/publisher.go \
	'if err := p.store.put(keyMark, &m); err != nil {' 'if err := error(nil); err != nil {'
mutation storage-errors-reach-raft ./consensus 'TestFsyncErrorStopsLeader|TestRaft07FsyncErrorStopsFollower' consensus/store.go \
	$'		s.fail(ExitStorage, fmt.Errorf("%s: %w", op, err))\n' $'		return err\n'
mutation reads-need-no-quorum ./consensus 'TestRaft05ReadIgnoresOldAnswers|TestAmbiguousAndReadsUnderPartition' consensus/read.go \
	$'	r, err := n.reads.join()\n' $'	if n.Leading() {\n		return n.raft.AppliedIndex(), nil\n	}\n	r, err := n.reads.join()\n'
mutation poll-counts-any-term ./consensus 'TestPollCountsOnlyItsTerm' consensus/poll.go 'if theirs == term {' 'if theirs >= term {'
mutation poll-needs-half ./consensus 'TestPollNeedsAMajorityAndNoEntry' consensus/poll.go 'agreed <= len(servers)/2' 'agreed < len(servers)/2'
mutation poll-reads-what-is-applied ./consensus 'TestReadWaitsForWhatIsCommitted' consensus/poll.go 'index = n.raft.CommitIndex()' 'index = n.applied.Load()'
mutation poll-asks-everybody ./consensus 'TestPollAsksVotersOnly' consensus/poll.go 'return !s.Voter' 'return false'
mutation poll-of-a-new-leader ./consensus 'TestPollWaitsForAnEntryOfItsTerm' consensus/poll.go 'term := n.appliedTerm.Load()' 'term := n.raft.CurrentTerm()'
mutation consistency-is-not-checked ./ledger/verify 'TestTlog09Consistency|TestTlog09MerkleTraps' ledger/verify/merkle.go \
	'		return fmt.Errorf("%w: consistency of sizes %d and %d", ErrProof, size1, size2)' '		return nil'
mutation consistency-from-nothing ./ledger/verify 'TestTlog09Consistency|TestTlog09MerkleTraps' ledger/verify/merkle.go \
	$'	case size1 == 0:\n' $'	case size1 == 0 && size2 == 0:\n'

# --- retention, erasure, keys
mutation holds-are-passed-over ./ledger 'TestRetentionRefuses' ledger/prune.go \
	$'	if h := held(v); h != nil {\n' $'	if h := held(v); h != nil && class == Permanent {\n'
mutation any-clock-prunes ./ledger 'TestRetentionPrunesAPrefix' ledger/prune.go \
	'	return g.Test || (' '	return g.Test || q.Code != verify.QualityTainted || ('
mutation open-leaves-are-pruned ./ledger 'TestOpenLeavesAreNotPruned' ledger/prune.go \
	'	return k.Open(v, leaf, payloadOf(st, leaf.Slot, leaf.Index))' '	return k.Open(v, leaf, payloadOf(st, leaf.Slot, leaf.Index)) && leaf.Index+1 == 0'
mutation cited-signatures-are-pruned ./ledger 'TestPruningDoesNotDependOnBatches' ledger/prune.go \
	'		case n <= c.n:' '		case n <= c.n || c.n > 0:'
mutation pruning-shares-a-batch ./ledger 'TestPruningDoesNotDependOnBatches' ledger/command.go \
	't >= CommandPrune' 't > CommandDispute'
mutation pruned-events-are-taken-again ./ledger 'TestRetentionPrunesAPrefix' ledger/events.go \
	'		case tooOld(v, ev, at.Time):' '		case tooOld(v, ev, at.Time) && a.genesis.Test:'
mutation erased-keys-come-back ./ledger 'TestKEKIsRotated' ledger/kekrotate.go \
	'		if !ok || sha256.Sum256(old) != w.Old {' '		if ok && sha256.Sum256(old) != w.Old {'
mutation late-keys-are-forgotten ./ledger 'TestKEKIsRotated' ledger/addenda.go \
	$'	a.oldKEK(rewrapPosition(slot, index, ordinal), s.WrappedKey)\n' ''
mutation erased-tenants-go-on ./ledger 'TestTenantIsErased' ledger/events.go \
	'	if closed(v) {' '	if closed(v) && ev == nil {'

# --- the wrapper of the Raft library
mutation commit-beyond-the-request ./consensus 'TestHazardFollowerCommitRule' consensus/transport.go \
	'cmd.LeaderCommitIndex > shared {' 'cmd.LeaderCommitIndex > shared && shared == 0 {'
mutation heartbeats-change-terms-beside-the-queue ./consensus TestHeartbeatsThatChangeSomethingAreQueued consensus/transport.go \
	' || self.CurrentTerm() != beat.Term {' ' {'
mutation candidates-remember-leaders ./consensus TestHeartbeatsThatChangeSomethingAreQueued consensus/transport.go \
	$'	if self.State() != raft.Follower {\n		enqueue(raft' $'	if false {\n		enqueue(raft'
mutation snapshots-are-taken ./consensus 'TestHazardInstallSnapshotLivelock' consensus/transport.go \
	$'			rpc.Respond(nil, errNoSnapshots)\n' $'			rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)\n'
mutation slow-leader-keeps-leading ./consensus 'TestRaft06HungDiskOfLeader|TestSlowDiskOfLeaderMovesLeadershipOnly' consensus/watchdog.go \
	'	if !n.rawLeading() || n.superseded() || n.handingOver.Swap(true) {' '	if !n.rawLeading() || n.superseded() || n.handingOver.Swap(true) || true {'
mutation rotation-is-not-finished ./consensus 'TestCrashWhileAFileOfTheLogIsFilled' consensus/rotation.go \
	$'	if err := meta.CommitState(state); err != nil {' $'	if err := error(nil); err != nil {'
mutation torn-remains-stay ./consensus 'TestCrashWhileAFileOfTheLogIsFilled|TestPowerFailureKeepsWhatWasAcknowledged' consensus/rotation.go \
	$'	if err := blank(f, tail.end); err != nil {' $'	if err := error(nil); err != nil {'
mutation last-batch-is-taken-for-durable ./consensus 'TestPowerFailureKeepsWhatWasAcknowledged' consensus/rotation.go \
	$'	if err := rewrite(f, tail.start, tail.end); err != nil {' $'	if err := error(nil); err != nil {'
mutation hung-leader-stays ./consensus 'TestRaft06HungDiskOfLeader' consensus/watchdog.go \
	'		if o.s.leading() {' '		if false {'
mutation hung-follower-stays ./consensus 'TestHungDiskOfFollowerStops' consensus/watchdog.go \
	$'		o.timer.Reset(p.limit - p.leader)\n' ''
mutation log-is-not-scrubbed ./consensus 'TestRaft09BitFlipInLog' consensus/verify.go \
	'		if n.scrub(ctx) != nil {' '		if n == nil {'
mutation replay-is-not-verified ./consensus 'TestBitFlipIsNotReplayed' consensus/verify.go \
	'			case got == want:' '			case got == want || last > 0:'
mutation rot-is-not-noticed ./consensus 'TestRotIsNoticedAtTheNextCheckpoint' consensus/verify.go \
	$'	case errors.As(r.Err, &mismatch):\n' $'	case errors.As(r.Err, &mismatch):\n		return\n'
mutation truncation-raises-alarms ./consensus 'TestCheckpointsUnderPartitions' consensus/verify.go \
	$'	v.mu.Lock()\n	v.generation++\n	generation := v.generation\n	v.mu.Unlock()\n	err := v.storage.DeleteRange(min, max)\n	v.begin(generation)\n	return err' \
	'	return v.storage.DeleteRange(min, max)'
mutation quarantine-is-forgotten ./consensus 'TestRaft09BitFlipInLog|TestBitFlipIsNotReplayed' consensus/node.go \
	$'	if err := checkQuarantine(dir); err != nil {\n' $'	if err := checkQuarantine(dir); err != nil && dir == "" {\n'
mutation full-disk-takes-proposals ./consensus 'TestRaft08NearlyFullDisk' consensus/disk.go \
	'	if !d.full.Load() {' '	if true {'
mutation read-error-is-damage ./consensus 'TestReadErrorIsNoDamage' consensus/verify.go \
	'	return errno && !errors.Is(err, fs.ErrNotExist)' '	return errno && errors.Is(err, fs.ErrNotExist)'
mutation failing-disk-keeps-leading ./consensus 'TestReadErrorIsNoDamage' consensus/verify.go \
	'	poke(n.unfit)' ''
mutation ballast-is-kept ./consensus 'TestNoSpaceStopsAndGivesBallastUp|TestBallast' consensus/disk.go \
	'	err := os.Remove(filepath.Join(d.dir, ballastFile))' '	var err error'
mutation diverged-node-goes-on ./ledger/publish 'TestLyingVoter' ledger/publish/quorum.go \
	'	if contradict*2 > len(voters) {' '	if contradict > len(voters) {'
mutation diverged-node-starts-again ./ledger/publish 'TestLyingVoter' ledger/publish/publisher.go \
	'if ok, err := p.store.get(keyDiverged, &diverged); err != nil || ok {' 'if ok, err := p.store.get(keyDiverged, &diverged); err != nil && ok {'
mutation log-sink-is-waited-for ./server 'TestBlockedLogDoesNotKeepANodeThatMustStop' consensus/hclog.go \
	$'	select {\n	case q.queue <- logRecord{q.sink, r}:\n	default:\n		q.dropped.Add(1)\n	}\n	return nil' \
	'	return q.sink.Handle(noContext{}, r)'
mutation peers-speak-for-others ./consensus 'TestRaft31PeersAreBoundToTheirIdentity|TestFilterPassesTheLibrary' consensus/frame.go \
	'if f.id != "" && string(f.value[:f.valLen]) != f.id {' 'if f.id != "" && f.valLen == 0 {'

mutation members-that-come-and-go-are-stable ./server 'TestStability' server/stable.go \
	$'		if !h.healthy {\n			delete(s.since, p.ID)\n		} else' $'		if !h.healthy {\n			h.since = time.Time{}\n		} else'
mutation least-quorum-is-not-kept ./server 'TestSpares' server/stable.go \
	'	case left < least:' '	case left < least && left < 0:'
mutation retake-passes-over-the-mark ./server 'TestRetakeInPlace' server/retake.go \
	'		if snap.Epoch() < mark.Epoch {
' '		if snap.Epoch() < mark.Epoch {
			return nil
		}
		if snap.Epoch() == 0 {
'
mutation retake-signs-beside ./server 'TestRetakeInPlace' server/retake.go \
	'if err == nil && root != mark.Root {' 'if err == nil && root != mark.Root && mark.Epoch == 0 {'
mutation one-admin-skips ./ledger 'TestSkip' ledger/continue.go \
	'	if uint64(len(signatures)) < g.Threshold {' '	if len(signatures) == 0 {'
mutation any-command-is-skipped ./ledger 'TestSkip' ledger/skip.go \
	'o == nil || sha256.Sum256(e.Data) != o.skip.Command || o.skip.Term' 'o == nil || len(sha256.Sum256(e.Data)) == 0 || o.skip.Term'

# --- truncation, transfer of state, membership
mutation truncates-past-the-state ./consensus 'TestCut' consensus/truncate.go \
	'case files[i].base > limit, idle' 'case idle'
mutation acknowledged-entries-are-forgotten ./consensus 'TestRaft11StaleEndBeyondTruncation' consensus/install.go \
	'	if end > at.Index {' '	if end > at.Index && dir == "" {'
mutation vote-is-forgotten ./consensus 'TestPrepareLogKeepsVote' consensus/install.go \
	'	if serr == nil {' '	if serr == nil && dir == "" {'
mutation lost-state-starts ./consensus 'TestRaft13StateBehindLog' consensus/history.go \
	'	case last > 0 && first > applied && first > 1 && (applied != b.index || b.index == 0):' '	case last > 0 && first > last:'
mutation snapshot-is-said-to-be-there ./consensus 'TestTruncationAndTransfer|TestRaft11StaleEndBeyondTruncation' consensus/transport.go \
	'	if !answer.Success {' '	if !answer.Success && answer.Term == 0 {'
mutation livelock-goes-on ./consensus 'TestLivelockIsNoticed' consensus/watchdog.go \
	'	if r.times > stuckAfter {' '	if r.times < 0 {'
mutation chunks-are-sent-again ./ledger/transfer 'TestRaft12KilledAtEachStage' ledger/transfer/fetch.go \
	'		if !file.holds(i, have) {' '		if true {'
mutation received-state-is-not-read ./ledger/transfer 'TestWrongBytes' ledger/transfer/fetch.go \
	$'	if err := m.matches(info); err != nil {\n		return err' $'	if err := m.matches(info); err != nil && m.V == 0 {\n		return err'
mutation switch-is-not-decided ./ledger/transfer 'TestRaft12KilledAtEachStage' ledger/transfer/switch.go \
	'	if err := writeFile(c.path(switchFile), nil); err != nil {' '	if err := writeFile(c.path(verifiedFile+".x"), nil); err != nil {'
mutation unconfirmed-state-signs ./ledger/publish 'TestConfirms' ledger/publish/publisher.go \
	'p.cfg.Unproven != nil && p.cfg.Unproven() {' 'p.cfg.Unproven != nil && p.cfg.Unproven() && p.cfg.Node.IsZero() {'
mutation one-voter-confirms ./ledger/publish 'TestConfirms' ledger/publish/confirm.go \
	'	if agree*2 <= len(voters) {' '	if agree == 0 {'
mutation rot-in-tables-is-passed-over ./ledger 'TestRaft10BitFlipInTable' ledger/scrub.go \
	'err != nil && pebble.IsCorruptionError(err) && !errors.Is(err, ErrCorrupt) {' 'err != nil && pebble.IsCorruptionError(err) && errors.Is(err, ErrCorrupt) {'
mutation leaves-are-not-hashed ./ledger 'TestScrubComparesLeavesWithHeads' ledger/scrub.go \
	'			if nhi.Digest(root) != g.sealed[0].Root {' '			if g.sealed[0].Size == 0 {'

# --- overload, limits
mutation everything-is-queued ./ledger/edge 'TestOverloadIsRefusedAndNotQueued' ledger/edge/pace.go \
	'p.total+events <= p.limit ||' 'true ||'
mutation slowness-is-not-learnt ./ledger/edge 'TestPaceFollowsTheMachine' ledger/edge/pace.go \
	'if took > p.floor+paceTarget {' 'if took > p.floor+100*paceTarget {'
mutation slow-requests-keep-places ./ledger/edge 'TestSlowRequestKeepsNoPlace' ledger/edge/pace.go \
	'if !t.taken && !t.ended {' 'if t.taken && !t.ended {'
mutation limits-are-kept-from-before ./ledger 'TestTenantLimitsAreActs' ledger/apply.go \
	'		a.limits.Add(1)' '		a.limits.Add(0)'
# --- backup, restore, recovery
mutation keyring-is-in-the-backup ./ledger/backup 'TestBackup' ledger/backup/backup.go \
	'{{store.TableSealed + 1}, {store.TableKeyring}},' '{{store.TableSealed + 1}, {store.TableKeyring + 1}},'
mutation backup-is-taken-as-it-comes ./ledger/backup 'TestBackupDamage' ledger/backup/backup.go \
	'	if *m != b.m {' '	if m.Frames > b.m.Frames {'
mutation heads-of-a-backup-are-believed ./ledger/backup 'TestBackupForged' ledger/backup/backup.go \
	'		if root != want.root {' '		if root != want.root && b.cp == nil {'
mutation restored-state-takes-the-old-log ./ledger 'TestRestoredLedgerGoesOn' ledger/apply.go \
	'a.meta.Applied == 0 && c.Type != CommandContinue {' 'a.meta.Applied == 0 && c.Type == CommandContinue {'
mutation new-epoch-names-no-head ./ledger 'TestRestoredLedgerGoesOn' ledger/continue.go \
	'	case c.How == Restored && (m.Applied != 0 ||' '	case c.How == Restored && m.Slots == 0 && (m.Applied != 0 ||'
mutation one-admin-restores ./ledger 'TestRestoredLedgerGoesOn' ledger/continue.go \
	'	if uint64(len(signatures)) < g.Threshold {' '	if uint64(len(signatures)) > g.Threshold {'
mutation any-key-restores ./ledger 'TestRestoredLedgerGoesOn' ledger/continue.go \
	'err != nil || id.Type != registry.Admin || id.Status' 'err != nil || id.Status'
mutation admins-signatures-are-believed ./ledger 'TestRestoredLedgerGoesOn' ledger/continue.go \
	'		if err := pk.Verify(under, statement, sig.Signature); err != nil {' '		if err := pk.Verify(under, statement, sig.Signature); err != nil && len(sig.Signature) == 0 {'
mutation old-nodes-keep-their-vote ./ledger 'TestRestoredLedgerGoesOn' ledger/continue.go \
	'			row.State = MemberRemoved
' ''
mutation recovery-goes-on-from-anywhere ./ledger 'TestRecoveredLedgerGoesOn' ledger/continue.go \
	'	case c.How == Recovered && (m.Applied < c.Applied ||' '	case c.How == Recovered && m.Slots == 0 && (m.Applied < c.Applied ||'
mutation log-below-the-mark-goes-on ./server 'TestRecoveryRefusesALogBelowTheMark' server/offline/recover.go \
	'	if done, err = o.reached(mark); err == nil && !done {' '	if done, err = o.reached(mark); err == nil && !done && mark.Size == 0 {'
mutation log-beside-the-mark-goes-on ./server 'TestRecoveryRefusesALogBelowTheMark' server/offline/recover.go \
	'	if err == nil && mark.Size > 0 && root != mark.Root {' '	if err == nil && mark.Size == 0 && root != mark.Root {'
mutation signs-past-its-mark-another-way ./ledger/publish 'TestForkBeyondMark' ledger/publish/publisher.go \
	'		if root != last.Root {' '		if root != last.Root && last.Size == 0 {'
mutation log-goes-on-from-another-end ./consensus 'TestOfflineLogGoesOn' consensus/offline.go \
	'	if last != after {' '	if last < after {'
mutation recovered-log-keeps-its-term ./consensus 'TestOfflineLogGoesOn' consensus/offline.go \
	'	term = max(term, current) + 1' '	term = max(term, current)'
mutation running-nodes-are-opened ./consensus 'TestOfflineLogRefuses' consensus/lock.go \
	'case !locked:' 'case !locked && dir == "":'
mutation any-key-opens-the-keyring ./server 'TestRestoreRefuses' server/offline/restorekeys.go \
	'		if !slices.Contains(held, u.KEK) && !c.PartialKeys {' '		if !slices.Contains(held, u.KEK) && c.PartialKeys {'
mutation half-a-restore-is-left ./server 'TestRestoreRefuses' server/offline/restore.go \
	'			err = errors.Join(err, datadir.ClearDir(c.Dir))' '			err = errors.Join(err)'

# --- what verifiers and clients hold a cluster to
mutation heads-are-not-compared ./sdk/go TestHeadsBetweenRuns sdk/go/heads.go \
	'if err := k.compare(ctx, old, next); err != nil {' 'if err := k.compare(ctx, old, next); false && err != nil {'
mutation rollback-is-lag ./sdk/go TestHeadsBetweenRuns sdk/go/heads.go \
	'return &HeadError{Fault: HeadRolledBack, File: file, Remembered: old.Note, Shown: next.Note, Err: what}' 'return nil'
mutation heads-need-no-quorum ./sdk/go TestHeadsAreEndorsed sdk/go/heads.go \
	'if _, err := k.trust.Endorse(note); err != nil {' 'if _, err := k.trust.Endorse(note); false && err != nil {'
mutation faster-process-is-overwritten ./sdk/go TestHeadStore sdk/go/headstore.go \
	'if err != nil || string(now) != string(before) {' 'if err != nil || string(now) == "?" {'
mutation commands-forget ./cli TestCommandsNoticeARollback cli/cmdenv/client.go \
	'if err := env.checkHead(ctx, c); err != nil {' 'if err := env.checkHead(ctx, c); false && err != nil {'
mutation withheld-is-pending ./sdk/go TestWithheldLeaf sdk/go/check.go \
	'GetPublishedTreeSize()); late != nil {' 'GetPublishedTreeSize()); false && late != nil {'
mutation audit-ends-before-the-export ./ledger/verify TestHostileFiles ledger/verify/audited.go \
	'if s.From > first+1 || s.To < last {' 'if s.From > first+1 {'
mutation audit-begins-within-the-export ./ledger/verify TestHostileFiles ledger/verify/audited.go \
	'if s.From > first+1 || s.To < last {' 'if s.To < last {'
mutation audit-is-of-any-history ./ledger/verify TestHostileFiles ledger/verify/audited.go \
	$'if err != nil {\n			return r.fail(StepAudit, ClassTampering' $'if false {\n			return r.fail(StepAudit, ClassTampering'
mutation audit-needs-no-tie ./ledger/verify TestHostileFiles ledger/verify/audited.go \
	'if !tied {' 'if !tied && false {'

# --- what liars could do with one answer
mutation clock-moves-between-readings ./ledger TestReadingsAreOfOneMoment ledger/certify.go \
	'ok = ok && base-since <= int64(timecert.MaxTrip)' '_ = since'
mutation sequenced-is-said-invalid ./ledger/edge TestWhatIsSequencedStaysSo ledger/edge/edge.go \
	'if !slices.ContainsFunc(results, func' 'if results == nil || !slices.ContainsFunc(results[:0], func'
mutation passed-heads-are-no-evidence ./ledger/publish TestLieAboutAHeadThatIsPassed ledger/publish/publisher.go \
	'p.passed(last.Size)' 'error(nil)'
mutation giver-confirms ./server TestGiverDoesNotConfirm server/prove.go \
	'if len(others) == 0 {' 'if len(others) >= 0 {'
mutation floods-keep-out-withdrawals ./server/admission TestWithdrawalsPassAFlood server/admission/limiter.go \
	'b.withdrawals >= 1 && withdraws()' 'b.withdrawals >= 1 && false'

# A run's delivery.
mutation push-is-tried-once ./sandbox/daemon/delivery TestDeliveryFollowsTheModel sandbox/daemon/delivery/send.go \
	'if !passing || left < pause {' 'if !passing || left < pause || true {'
mutation outdated-submodule-is-committed ./sandbox/daemon/delivery TestDeliveryFollowsTheModel sandbox/daemon/delivery/nested.go \
	'if recorded != "" {' 'if recorded != "" && false {'
mutation unpushed-work-is-deleted ./sandbox/daemon/delivery TestDeliveryFollowsTheModel sandbox/savedwork/bundle.go \
	'if len(r.tips) == 0 {' 'if len(r.tips) == 0 || !s.Delivered {'
mutation last-checkout-is-proposed ./sandbox/daemon/delivery TestDeliveryFollowsTheModel sandbox/daemon/delivery/head.go \
	'if err != nil || commit == own && own != "" {' 'if err != nil || commit != "" {'

if [[ -n $places ]]; then
	echo "$killed places are there, $survived are not"
else
	echo "$killed killed, $survived survived or broken"
fi
[[ $survived == 0 && $killed -gt 0 ]]
