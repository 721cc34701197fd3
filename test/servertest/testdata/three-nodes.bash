# shellcheck shell=bash
# Sourced with bin and out set. Starts three nodes, and points CHRONIK_SERVER at node 3.
work=$(mktemp -d)
pids=()
trap 'kill -9 "${pids[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/archive"
cd "$work/archive"

# start runs a node with an id and a rack. It joins the nodes that were started before.
start() {
	"$bin" serve --node-id "$1" --rack "$2" --data-dir "node$1" --http 127.0.0.1:0 --kafka 127.0.0.1:0 --peer 127.0.0.1:0 \
		--journal-bytes 1MiB ${join:+--join "$join"} 2>"../log$1" &
	pids+=($!)
	for _ in $(seq 600); do
		grep -q msg=ready "../log$1" && break
		sleep 0.1
	done
	[[ $(<"../log$1") =~ msg=ready\ http=([^ ]+) ]]
	export CHRONIK_SERVER=${BASH_REMATCH[1]}
	# The metadata has the nodes' addresses, so a test needs them to connect the nodes.
	"$bin" cluster status | awk -v id="$1" '$1 == id { print $7 }' >"node$1.peer"
	join=$(<node1.peer)
}

start 1 eu-1a
start 2 eu-1a
start 3 eu-1b
until "$bin" cluster status | grep -Eq '^voters +[0-9][, ]+[0-9][, ]+[0-9]'; do
	((SECONDS < 120))
	sleep 0.1
done

stop_node_3() {
	kill "${pids[2]}"
	wait "${pids[2]}"
	unset 'pids[2]'
}

# archive kills the nodes and packs their data directories.
archive() {
	kill -9 "${pids[@]}"
	wait 2>/dev/null || true
	pids=()
	date -u +%FT%TZ >made
	tar --sort=name --owner=0 --group=0 --numeric-owner --sparse -cf - -- * | gzip -9n >"$out"
	ls -l "$out"
}
