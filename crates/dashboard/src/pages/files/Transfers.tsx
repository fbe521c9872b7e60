// The traffic with the keepers, while there is any.

import { answer, api } from "../../api";
import { OFTEN_MS, usePoll } from "../../hooks";
import type { Locker } from "../../schema";
import { Transfer } from "../../ui/Transfer";

export function Transfers({ locker }: { locker: Locker }) {
  const { data } = usePoll(() => answer(api.GET("/v1/storage/transfers")), OFTEN_MS);
  if (!data) return null;
  return (
    <>
      {locker.waiting_bytes > 0 && <Transfer what="Sent" progress={data.upload} />}
      {data.download.bytes_per_s > 0 && <Transfer what="Fetched" progress={data.download} />}
    </>
  );
}
