# maintenance/report.bash: the reports of libexec/maintenance; sourced by it.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

reports_kept_days=0 # from the maintenance policy

# save_report DOCUMENT TASK STARTED: saves the report as JSON and as a page in Markdown, and removes old reports.
save_report() {
    local file=$reports/$2/${3//[-:]/}
    ! is_dry_run || return 0
    file=${file%.*}Z
    while [[ -e $file.json ]]; do # a second report within one second; the names still sort by time
        file+=a
    done
    page_of "$1" | write_file "$file.md"
    write_file "$file.json" <<<"$1" # last, since readers look for this file
    remove_old_reports "$2" "$file.json"
}

# remove_old_reports TASK LATEST: removes reports that are older than the policy says, except the latest.
remove_old_reports() {
    local path
    while IFS= read -r -d '' path; do
        [[ $path == "$2" || $path == "${2%.json}.md" ]] || rm -f "$path"
    done < <(find -P "$reports/$1" -maxdepth 1 -type f \( -name '*.json' -o -name '*.md' \) -mtime "+$reports_kept_days" -print0)
}

# page_of DOCUMENT: prints the report in Markdown.
page_of() {
    jq -r -f "$lib/maintenance/report_page.jq" <<<"$1"
}
