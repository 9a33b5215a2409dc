// If the next page arrives between the clicks of a double click, the second click hits whatever is now under the
// pointer, such as Resume after Pause. This script is not deferred, because a page takes clicks as soon as it is shown.
let hasSeenFirstClick = false;
document.addEventListener("click", (event) => {
  hasSeenFirstClick ||= event.detail === 1;
  if (event.detail < 2 || hasSeenFirstClick) return;
  event.preventDefault();
  event.stopPropagation();
}, { capture: true });
