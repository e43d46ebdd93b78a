"""Runs a program as a pod of the manifests does: as an ordinary user, on a read-only system."""

from pathlib import Path

#: The user of the image.
USER = 10001
#: Gets the writable folder and the command. A mount that is hidden below another cannot be changed.
_SCRIPT = """
    mount --bind "$0" "$0"
    findmnt --list --noheadings --output TARGET | while read -r mount; do
        case $mount in
            "$0" | /proc | /proc/*) ;;
            *) mount -o remount,bind,ro "$mount" 2>/dev/null || true ;;
        esac
    done
    cd /
    exec setpriv --no-new-privs --inh-caps=-all --ambient-caps=-all --bounding-set=-all "$@"
"""


def confined(volume: Path) -> tuple[str, ...]:
    """Return the words that run the command after them with only `volume` writable."""
    user = f"--map-user={USER}", f"--map-group={USER}", "--keep-caps"
    return "unshare", "--mount", *user, "sh", "-ec", _SCRIPT, str(volume)
