export {
  ActionMismatchError, AlreadyClaimedError, ApprovalCancelledError, ApprovalDeniedError, ApprovalEditedError,
  ApprovalError, ApprovalExpiredError, ApprovalPendingError,
} from "./approval-errors.js";
export type * from "./approval-types.js";
export { Client } from "./client.js";
export * from "./errors.js";
export type { Reservation } from "./reservation.js";
export type * from "./types.js";
