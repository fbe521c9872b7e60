// Packages, and the figures by which to judge them. No text here may suggest a rate.

import { type Package, type Packages, type Report, useView } from "../chain";
import { number, percent } from "../format";
import { Card, Loaded } from "../ui/layout";
import { Table } from "../ui/Table";
import { Act, AmountField, Choice } from "./chain/Act";
import { ChainPage, date, Facts, Off } from "./chain/parts";

const TERMS: [number, string][] = [
  [1, "1 year, weight 1"],
  [2, "2 years, weight 1.25"],
  [3, "3 years, weight 1.5"],
];

export function Investing() {
  const packages = useView("packages");
  const report = useView("report");
  return (
    <ChainPage
      title="Investing"
      about="A package locks tokens for a share of the fees that clients pay. There is no rate, and the share may be zero."
      views={[packages, report]}
    >
      <Loaded from={report}>{(report) => <Economy {...report} />}</Loaded>
      <Loaded from={packages}>
        {(all) => (
          <>
            <Owned packages={all.packages} />
            <Buy {...all} />
          </>
        )}
      </Loaded>
    </ChainPage>
  );
}

const share = (value: number | null) => (value === null ? "–" : percent(value));

function Economy(report: Report) {
  return (
    <div class="columns">
      <Card title="Who pays the fees" about="All users so far. One party can have many addresses.">
        <Facts
          of={{
            "Paid for work": `${report.settled} tokens`,
            "Of that, fees": `${report.fees} tokens`,
            "Addresses that paid": number(report.clients),
            "Fees from the largest": share(report.largest_client),
            "Fees from the five largest": share(report.five_largest_clients),
            "Fees from the treasury itself": share(report.treasury_as_client),
          }}
        />
      </Card>
      <Card
        title="Who receives them"
        about="All users so far. The past says nothing about later fees."
      >
        <Facts
          of={{
            "Locked in packages": `${report.principal} tokens`,
            "Claimed by packages": `${report.paid_to_packages} tokens`,
            "Credited to positions": `${report.paid_to_positions} tokens`,
            Positions: number(report.positions),
            "Positions that received nothing": share(report.positions_without_income),
            "Not yet handed out": `${report.waiting} tokens`,
            Commons: `${report.commons} tokens`,
          }}
        />
      </Card>
    </div>
  );
}

function Owned({ packages }: { packages: Package[] }) {
  return (
    <Card
      title="Your packages"
      about="Amounts are in tokens. You can close a package after its term."
    >
      <Table
        rows={packages}
        empty={<p>You have no package.</p>}
        columns={[
          { title: "Package", cell: ({ id }) => `Package ${id}` },
          { title: "Principal", cell: ({ principal }) => principal },
          { title: "Locked until", cell: ({ unlock_at }) => date(unlock_at) },
          { title: "Of all weights", cell: ({ share }) => percent(share) },
          { title: "Claimed", cell: ({ claimed }) => claimed },
          { title: "Claimable", cell: ({ claimable }) => claimable },
          {
            title: "Actions",
            kind: "wide",
            cell: ({ id, is_unlocked }) => (
              <div class="row">
                <Act label="Claim" action={() => ({ action: "claim_package", package: id })} />
                {is_unlocked && (
                  <Act label="Close" action={() => ({ action: "close_package", package: id })} />
                )}
              </div>
            ),
          },
        ]}
      />
    </Card>
  );
}

function Buy({ may_buy, disclosure }: Packages) {
  return (
    <Card title="Buy a package">
      {may_buy ? (
        <Act
          label="Buy package"
          disclosure={disclosure}
          action={(field) => ({
            action: "buy_package",
            years: Number(field("years")),
            amount: field("amount"),
            disclosure: disclosure.hash,
          })}
        >
          <AmountField name="amount" label="Principal" />
          <Choice name="years" label="Term" options={TERMS} />
        </Act>
      ) : (
        <Off what="Buying packages" />
      )}
    </Card>
  );
}
