defmodule Invoices do
  @moduledoc "Calculates invoice totals and file names. Amounts are in cents."

  @doc "Returns the total of items that each have a quantity and a price."
  def total(items) do
    Enum.sum(for {quantity, price} <- items, do: quantity * price)
  end

  @doc "Returns the name of an invoice's PDF file."
  def file_name(customer, number) do
    "#{Slugs.from_title(customer)}-#{number}.pdf"
  end
end
