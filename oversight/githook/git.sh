# This is "git" on the PATH of a coding agent's commands. It hides Creto's core.hooksPath from the commands
# with which an installer such as pre-commit finds a repository's hooks, and keeps Creto's hook in a push
# that turns hooks off. Outside a session it only runs git. The lines above set $setting, as in forward.sh.

# The next git on the PATH is the real one. A search from the start could loop through another wrapper.
real= first= passed= rest=$PATH:
while [ -n "$rest" ] && [ -z "$real" ]; do
	file=${rest%%:*} rest=${rest#*:}
	file=${file:-.}/git
	if [ "$file" -ef "$0" ]; then
		passed=1
	elif [ -x "$file" ] && [ -f "$file" ]; then
		case $file in */git-hooks-*-bin/git) continue ;; esac
		first=${first:-$file} real=${passed:+$file}
	fi
done
real=${real:-$first}
if [ -z "$real" ]; then
	echo "creto: git is not on the PATH" >&2
	exit 127
fi

case $GIT_CONFIG_PARAMETERS in
*"$setting"*) own="${GIT_CONFIG_PARAMETERS%%"$setting"*}'creto.forward=1'${GIT_CONFIG_PARAMETERS#*"$setting"}" ;;
*) exec "$real" "$@" ;;
esac

# has_no_hooks succeeds if the repository has only git's samples.
has_no_hooks() {
	dir=$(GIT_CONFIG_PARAMETERS=$own GIT_TRACE2_EVENT=0 exec "$real" rev-parse --git-path hooks 2>/dev/null) || return 1
	for file in "$dir"/*; do
		case $file in *.sample | "$dir/*") ;; *) return 1 ;; esac
	done
}

skip=
for word; do
	case $skip$word in
	-C | -c | --git-dir | --work-tree | --namespace | --config-env) skip=value ;;
	-*) ;;
	config | rev-parse) GIT_CONFIG_PARAMETERS=$own && break ;;
	commit) # it would start forward.sh seven times, and only a hook can make it push
		[ "$1" = commit ] && has_no_hooks && GIT_CONFIG_PARAMETERS=$own
		break
		;;
	add | branch | cat-file | checkout | diff | fetch | log | ls-files | rev-list | show | status) break ;; # saves the search for an alias
	*)
		[ -n "$skip" ] && skip= && continue
		exec_checked_push "$@"
		break
		;;
	esac
done
exec "$real" "$@"
