#!/bin/sh
# Stands in for crm_master, crm_attribute and crm_node, as promotable OCF agents call them. It keeps the attributes of
# this node in files, and refuses what would need those of other nodes.
tool=${0##*/}
refuse() {
	echo "ocf-exit-reason:Holdfast's $tool does not support $1" >&2
	exit 69
}
if [ "$tool" = crm_node ]; then
	case $* in -n | --name) echo "$HOLDFAST_NODE" && exit ;; esac
	refuse "$*"
fi
name= value= do=query lifetime= quiet= node=$HOLDFAST_NODE
[ "$tool" = crm_master ] && name=master-$OCF_RESOURCE_INSTANCE
while [ $# -gt 0 ]; do
	option=$1
	shift
	case $option in --*=*)
		set -- "${option#*=}" "$@"
		option=${option%%=*}
		;;
	esac
	case $option in
	-p | --promotion)
		name=master-$OCF_RESOURCE_INSTANCE lifetime=${lifetime:-reboot}
		case ${1:--} in -*) ;; *) name=master-$1 && shift ;; esac
		;;
	-r | --resource) name=master-$1 && shift ;;
	-n | --name | --attr-name) name=$1 && shift ;;
	-v | --update | --attr-value) do=update value=$1 && shift ;;
	-N | -U | --node | --uname) node=$1 && shift ;;
	-l | --lifetime | -t | --type) lifetime=$1 && shift ;;
	-d | --default) default=$1 && shift ;;
	-D | --delete | --delete-attr) do=delete ;;
	-G | --query | --get-value) do=query ;;
	-q | -Q | --quiet) quiet=1 ;;
	*) refuse "$option" ;;
	esac
done
[ "$node" = "$HOLDFAST_NODE" ] || [ "$node" = "$(uname -n)" ] || refuse "attributes of other nodes ($node)"
case $name in '' | .* | */*) refuse "the name '$name'" ;; esac
case $lifetime in
reboot | status) dir=$HOLDFAST_UNTIL_REBOOT scope=status ;;
'' | forever | nodes) dir=$HOLDFAST_FOREVER scope=nodes ;;
*) refuse "attributes of the type $lifetime" ;;
esac
case $do in
update) mkdir -p "$dir" && printf '%s\n' "$value" >"$dir/.$$" && mv "$dir/.$$" "$dir/$name" ;;
delete) rm -f "$dir/$name" ;;
query)
	if [ -f "$dir/$name" ]; then value=$(cat "$dir/$name"); else value=${default-} && [ "${default+set}" ] || exit 105; fi
	if [ "$quiet" ]; then printf '%s\n' "$value"; else printf 'scope=%s  name=%s value=%s\n' "$scope" "$name" "$value"; fi
	;;
esac
