# streams.sh SECONDS STOP: streams one response of that length after the other, until the
# file STOP exists. Each adds a line to calls.txt. Like DNS, it gives curl the hosts in a random order.
until [[ -e $2 ]]; do
	reply=$(curl -sS --cacert "$SSL_CERT_FILE" --resolve "creto.example.org:443:$(shuf -e 192.0.2.1{1,2,3,4} | paste -sd,)" \
		"$ANTHROPIC_BASE_URL/v1/messages" -H "Authorization: Bearer $ANTHROPIC_API_KEY" \
		-H 'anthropic-version: 2023-06-01' -H 'content-type: application/json' \
		-d '{"model": "small", "stream": true, "max_tokens": '"$1"', "messages": [{"role": "user", "content": "Go on."}]}' 2>&1)
	if [[ $reply == *message_stop* ]]; then
		echo "ok $1"
	else
		echo "failed $(date +%T) $ANTHROPIC_BASE_URL: $(tail -c 400 <<<"$reply" | xargs -0)"
		sleep 1
	fi >>calls.txt
done
